//! An object's wrapping: compressed with zstd, then encrypted with age if there are recipients. The programs
//! `age` and `zstd` undo both.

use std::io::{self, BufRead, Read, Write};
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, ensure};

use crate::host::files;
use crate::options::recipient;
use crate::world::backups::PrivateKeys;

/// Ten times as fast as gzip's default, with a result of about the same size.
const LEVEL: i32 = 1;

/// Wraps everything in `from`.
pub(super) fn seal(from: impl Read, to: &mut impl Write, recipients: &[String]) -> Result<()> {
    if recipients.is_empty() {
        return Ok(compress(from, to)?);
    }
    let keys: Option<Vec<_>> = recipients.iter().map(|key| recipient(key)).collect();
    let keys = keys.context("a recipient is not a public key")?;
    let mut encrypted = age::Encryptor::with_recipients(keys.iter().map(AsRef::as_ref))?.wrap_output(to)?;
    compress(from, &mut encrypted)?;
    encrypted.finish()?;
    Ok(())
}

fn compress(from: impl Read, to: impl Write) -> io::Result<()> {
    let mut compressed = zstd::Encoder::new(to, LEVEL)?;
    compressed.include_checksum(true)?;
    io::copy(&mut io::BufReader::with_capacity(1 << 17, from), &mut compressed)?;
    compressed.finish().map(drop)
}

/// The private keys that an operator has provided.
#[derive(Clone, Default)]
pub(crate) struct Keys(Vec<Pair>);

/// A private key, and its public key as text.
type Pair = (Arc<dyn age::Identity + Send + Sync>, String);

fn pair(text: &str) -> Option<Pair> {
    if let Ok(key) = text.parse::<age::pq::Identity>() {
        let public = key.to_public().to_string();
        return Some((Arc::new(key), public));
    }
    let key: age::x25519::Identity = text.parse().ok()?;
    let public = key.to_public().to_string();
    Some((Arc::new(key), public))
}

impl Keys {
    /// Reads them as `age-keygen` writes them; other lines do not count.
    pub fn load(given: Option<&PrivateKeys>) -> Result<Keys> {
        let (text, place) = match given {
            None => return Ok(Keys::default()),
            Some(PrivateKeys::Given(text)) => (text.0.clone(), "the secret"),
            Some(PrivateKeys::File(path)) => {
                let bytes = files::read_named(path).with_context(|| format!("cannot read {path}"))?;
                let bytes = bytes.with_context(|| format!("there is no file {path} on this unit"))?;
                (String::from_utf8_lossy(&bytes).into_owned(), path.as_str())
            }
        };
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        let keys: Vec<Pair> = words.filter_map(pair).collect();
        ensure!(
            !keys.is_empty(),
            "{place} has no private key of age: a line that starts with AGE-SECRET-KEY"
        );
        Ok(Keys(keys))
    }

    /// Whether one of them opens what is encrypted to these recipients.
    pub fn fit(&self, recipients: &[String]) -> bool {
        recipients.is_empty() || self.0.iter().any(|(_, public)| recipients.contains(public))
    }

    /// The content of an object. It ends after `limit` bytes, whatever the object has.
    pub(super) fn open<'a>(
        &self,
        from: impl BufRead + 'a,
        is_encrypted: bool,
        limit: u64,
    ) -> Result<impl Read + 'a> {
        let compressed: Box<dyn Read> = if is_encrypted {
            let opened =
                age::Decryptor::new_buffered(from)?.decrypt(self.0.iter().map(|(key, _)| &**key as _));
            Box::new(opened.map_err(|error| match error {
                age::DecryptError::NoMatchingKeys => anyhow!("it is encrypted to another key"),
                other => other.into(),
            })?)
        } else {
            Box::new(from)
        };
        Ok(zstd::Decoder::new(compressed)?.take(limit))
    }
}
