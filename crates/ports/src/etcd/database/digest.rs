//! A digest of everything in a database, which does not depend on how the file's pages are laid out.

use std::io;
use std::path::Path;

use super::keys::BUCKETS_MAX;
use super::pages::{Pages, damaged};
use crate::digest::{Context, SHA256, hex};

/// The SHA-256 of all buckets with their keys and values.
pub fn content_digest(database: &Path) -> io::Result<String> {
    let pages = Pages::open(database)?;
    let mut digest = Context::new(&SHA256);
    let mut buckets = 0;
    pages.walk(&pages.root()?, &mut |bucket| {
        buckets += 1;
        if buckets > BUCKETS_MAX {
            return Err(damaged("its buckets are not those of an etcd database"));
        }
        // No key is empty, so an empty one marks the start of a bucket.
        add(&mut digest, &[], bucket.key);
        pages.walk_bucket(bucket.key, &mut |item| {
            add(&mut digest, item.key, item.value);
            Ok(())
        })
    })?;
    Ok(hex(digest.finish()))
}

fn add(digest: &mut Context, key: &[u8], value: &[u8]) {
    for part in [key, value] {
        digest.update(&part.len().to_be_bytes());
        digest.update(part);
    }
}
