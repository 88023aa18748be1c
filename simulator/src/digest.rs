//! Digests, as the text that `sha256sum` prints.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;

use ring::digest::{Algorithm, Context, Digest, SHA256};

/// The SHA-256 of these bytes.
pub fn sha256(bytes: impl AsRef<[u8]>) -> String {
    hex(ring::digest::digest(&SHA256, bytes.as_ref()))
}

/// The digest of a file's content.
pub fn of_file(kind: &'static Algorithm, file: &Path) -> io::Result<String> {
    let (mut from, mut sum) = (BufReader::with_capacity(1 << 16, File::open(file)?), Context::new(kind));
    while let count @ 1.. = from.fill_buf()?.len() {
        sum.update(from.buffer());
        from.consume(count);
    }
    Ok(hex(sum.finish()))
}

fn hex(digest: Digest) -> String {
    digest.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}
