//! Reads gzip as its own program does: member after member, and nothing of what follows the last one. The
//! library's reader for several members fails on the zeros with which BSD's tar pads what it writes to a pipe.

use std::io::{self, BufRead, Read};

use flate2::bufread::GzDecoder;

/// The current member, until the last one has ended.
pub(super) struct Members<R>(Option<GzDecoder<R>>);

impl<R: BufRead> Members<R> {
    pub fn new(from: R) -> Members<R> {
        Members(Some(GzDecoder::new(from)))
    }
}

impl<R: BufRead> Read for Members<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.0 {
            let count = member.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            let has_more = member.get_mut().fill_buf()?.first() == Some(&0x1f);
            let ended = self.0.take();
            if has_more {
                self.0 = ended.map(|ended| GzDecoder::new(ended.into_inner()));
            }
        }
        Ok(0)
    }
}
