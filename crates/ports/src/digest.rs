//! Digests of data, and their usual text.

use std::io::{self, BufRead as _, BufReader, Read};

use ring::digest::{Algorithm, Digest};
pub use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA256};

/// The SHA-256 of these bytes.
pub fn sha256(bytes: impl AsRef<[u8]>) -> [u8; 32] {
    ring::digest::digest(&SHA256, bytes.as_ref()).as_ref().try_into().unwrap_or_default()
}

/// Reads to the end, and returns the size and the digest as text. `tell` gets the number of bytes so far.
pub fn of_all(kind: &'static Algorithm, from: impl Read, tell: impl Fn(u64)) -> io::Result<(u64, String)> {
    raw_of_all(kind, from, tell).map(|(bytes, sum)| (bytes, hex(sum)))
}

/// Like [`of_all`], with the digest as bytes.
pub fn raw_of_all(
    kind: &'static Algorithm,
    from: impl Read,
    tell: impl Fn(u64),
) -> io::Result<(u64, Digest)> {
    // Unpacking is slower in pieces smaller than gzip's window of 32 KiB.
    let (mut from, mut sum, mut bytes) = (BufReader::with_capacity(256 << 10, from), Context::new(kind), 0);
    while let count @ 1.. = from.fill_buf()?.len() {
        sum.update(from.buffer());
        from.consume(count);
        bytes += count as u64;
        tell(bytes);
    }
    Ok((bytes, sum.finish()))
}

/// Bytes in lower-case hexadecimal, as `sha256sum` prints them.
pub fn hex(bytes: impl AsRef<[u8]>) -> String {
    bytes.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn digests_are_those_of_the_standards() {
    let million = vec![b'a'; 1_000_000];
    let of = |kind| of_all(kind, &million[..], drop).unwrap();
    assert_eq!(of(&SHA1), (1_000_000, "34aa973cd4c4daa4f61eeb2bdbad27316534016f".into()));
    assert_eq!(of(&SHA256).1, "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0");
    assert_eq!(hex(sha256(&million)), of(&SHA256).1);
}
