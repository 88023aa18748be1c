//! Compresses a stream in blocks, on several processors. Each block becomes a whole member of gzip or frame of zstd;
//! both programs read a series of those as one file.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::thread::{self, JoinHandle};

/// The size of a block before compression, in bytes.
const BLOCK: usize = 1 << 20;
/// The most blocks that are compressed at a time. More would only take processors from etcd.
const AT_ONCE: usize = 3;

/// Compresses one block.
pub type Pack = fn(&[u8]) -> io::Result<Vec<u8>>;

/// Writes the compressed blocks in their order. Without [`Compressor::finish`] the last ones are missing.
#[derive(Debug)]
pub struct Compressor<W> {
    to: W,
    pack: Pack,
    block: Vec<u8>,
    busy: VecDeque<JoinHandle<io::Result<Vec<u8>>>>,
}

impl<W: Write> Compressor<W> {
    /// A packer that compresses each block with `pack`, and writes the results to `to`.
    pub fn new(to: W, pack: Pack) -> Compressor<W> {
        Compressor { to, pack, block: Vec::new(), busy: VecDeque::new() }
    }

    /// Writes the remaining blocks, and returns the writer.
    pub fn finish(mut self) -> io::Result<W> {
        let last = (self.pack)(&self.block)?;
        self.write_until(0)?;
        self.to.write_all(&last).map(|()| self.to)
    }

    /// Waits for the oldest blocks and writes them, until only `left` are still being compressed.
    fn write_until(&mut self, left: usize) -> io::Result<()> {
        for block in self.busy.drain(..self.busy.len().saturating_sub(left)) {
            self.to.write_all(&block.join().map_err(|_| io::Error::other("cannot compress"))??)?;
        }
        Ok(())
    }
}

impl<W: Write> Write for Compressor<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.block.len() == BLOCK {
            self.write_until(AT_ONCE - 1)?;
            let block = std::mem::replace(&mut self.block, Vec::with_capacity(BLOCK));
            let pack = self.pack;
            self.busy.push_back(thread::Builder::new().spawn(move || pack(&block))?);
        }
        let count = bytes.len().min(BLOCK - self.block.len());
        self.block.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn blocks_keep_their_order_at_any_length() {
    for length in [0, 1, BLOCK, BLOCK + 1, 7 * BLOCK - 1] {
        let bytes: Vec<u8> = (0..length).map(|at| (at / 4099) as u8).collect();
        let mut packer = Compressor::new(Vec::new(), |block| zstd::encode_all(block, 1));
        packer.write_all(&bytes).unwrap();
        assert!(zstd::decode_all(&packer.finish().unwrap()[..]).unwrap() == bytes, "{length}");
    }
}
