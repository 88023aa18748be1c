//! Lets one thread read a file while another is still writing it. Unlike a pipe, the file never makes the writer wait
//! for the reader.

use std::io::{Read, Result, Write};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// Connects two handles of one empty file. Each handle must have its own position, and the writer must not buffer.
pub(crate) fn connect<W, R>(writer: W, reader: R) -> (Writer<W>, Reader<R>) {
    let (notify, writes) = sync_channel(1);
    (Writer { file: writer, notify }, Reader { file: reader, writes })
}

/// The file ends when this is dropped, also after a failure. The reader's result counts only if the writer succeeded.
pub(crate) struct Writer<W> {
    file: W,
    notify: SyncSender<()>,
}

impl<W: Write> Write for Writer<W> {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        let count = self.file.write(bytes)?;
        // Sending fails only if a notification is already pending, or if the reader has stopped.
        let _ = self.notify.try_send(());
        Ok(count)
    }

    fn flush(&mut self) -> Result<()> {
        self.file.flush()
    }
}

/// Blocks at the current end of the file until the [`Writer`] writes more or is dropped.
pub(crate) struct Reader<R> {
    file: R,
    writes: Receiver<()>,
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        loop {
            let count = self.file.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            // A pending notification is delivered even after the writer was dropped, so no write is missed.
            if self.writes.recv().is_err() {
                return Ok(0);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    /// A file that tells the test each time a read reaches its current end.
    struct ReportingEnd(File, std::sync::mpsc::Sender<()>);

    impl Read for ReportingEnd {
        fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
            let count = self.0.read(buffer)?;
            if count == 0 {
                self.1.send(()).unwrap();
            }
            Ok(count)
        }
    }

    #[test]
    fn a_reader_that_overtakes_the_writer_gets_every_byte() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (report, ends) = std::sync::mpsc::channel();
        let (mut writer, reader) =
            connect(file.reopen().unwrap(), ReportingEnd(file.reopen().unwrap(), report));
        let reading = std::thread::spawn(move || std::io::read_to_string(reader).unwrap());
        for part in ["one ", "two ", "three"] {
            ends.recv_timeout(std::time::Duration::from_secs(60)).unwrap();
            writer.write_all(part.as_bytes()).unwrap();
        }
        drop(writer);
        assert_eq!(reading.join().unwrap(), "one two three");
    }

    #[test]
    fn the_writer_does_not_wait_for_an_idle_reader() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (mut writer, reader) = connect(file.reopen().unwrap(), file.reopen().unwrap());
        for _ in 0..1000 {
            writer.write_all(&[b'x'; 1000]).unwrap();
        }
        drop(writer);
        assert_eq!(std::io::read_to_string(reader).unwrap().len(), 1_000_000);
    }
}
