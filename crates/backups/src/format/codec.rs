//! Packs and unpacks objects: compressed with zstd, then encrypted with age if there are recipients. The programs `age`
//! and `zstd` undo both.

use std::io::{self, BufRead, Read, Write};
use std::sync::Arc;

use anyhow::{Context as _, Error, Result, bail, ensure};
use etcd_charm_ports::host::files;
use etcd_charm_rules::options::{PRIVATE_KEY, recipient};
use etcd_charm_rules::relations::object_storage::Secret;
use etcd_charm_rules::world::backups::PrivateKeys;
use etcd_charm_rules::world::key_file::KeyFileContent;

use crate::snapshot::compressor::Compressor;

/// The level of zstd. It is ten times as fast as gzip's default, with a result of about the same size.
const LEVEL: i32 = 1;

/// Compresses everything in `from`, encrypts it if there are recipients, and writes the result to `to`.
pub(crate) fn pack(from: impl Read, to: &mut impl Write, recipients: &[String]) -> Result<()> {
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
    let pack = |block: &[u8]| {
        let mut compressor = zstd::bulk::Compressor::new(LEVEL)?;
        compressor.include_checksum(true)?;
        compressor.compress(block)
    };
    let mut compressor = Compressor::new(to, pack);
    io::copy(&mut io::BufReader::with_capacity(1 << 17, from), &mut compressor)?;
    compressor.finish().map(drop)
}

/// The error for an object that none of the private keys opens.
#[derive(Debug, thiserror::Error)]
#[error("it is encrypted with a different key")]
pub(crate) struct OtherKey;

/// The private keys that an operator has provided.
#[derive(Clone, Default)]
pub struct Keys(Vec<Pair>);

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

/// Tells the operator why no valid private key was found in `text`, which must be in upper case.
fn why_no_key(text: &str) -> &'static str {
    if text.contains(PRIVATE_KEY) {
        "has a damaged private key: the key is truncated, split across two lines or mistyped; copy it again"
    } else if text.contains("AGE-ENCRYPTION.ORG/") || text.contains("BEGIN AGE ENCRYPTED FILE") {
        "is itself encrypted: decrypt it with age -d, and use the result"
    } else if text.contains("AGE1") {
        "has only a public key; an age private key starts with AGE-SECRET-KEY"
    } else {
        "has no private key: expected an age key on a line that starts with AGE-SECRET-KEY"
    }
}

/// The valid private keys in a text that was read from `place`. Fails if there are none.
fn valid_keys(text: &str, place: &str) -> Result<Vec<String>> {
    // Keys are ASCII, so UTF-16 only puts zeros between their letters. In a JSON export, `\n` stands right
    // before a key.
    let text = text.replace('\0', "").to_ascii_uppercase();
    let word = |(at, _)| text[at..].split(|c: char| !c.is_ascii_alphanumeric() && c != '-').next();
    let words = text.match_indices(PRIVATE_KEY).filter_map(word);
    let keys: Vec<String> = words.filter(|word| pair(word).is_some()).map(str::to_owned).collect();
    ensure!(!keys.is_empty(), "{place} {}", why_no_key(&text));
    Ok(keys)
}

/// Reads only the private keys from a file, so that a mistyped path passes no other secret to the backup service.
pub fn read_key_file(path: &str) -> KeyFileContent {
    let bytes = match files::read_named(path) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => return KeyFileContent::NoKeys(format!("the file {path} does not exist on this unit")),
        Err(error) => return KeyFileContent::Unreadable(format!("cannot read {path}: {error}")),
    };
    match valid_keys(&String::from_utf8_lossy(&bytes), path) {
        Ok(keys) => KeyFileContent::Keys(Secret(keys.join("\n"))),
        Err(error) => KeyFileContent::NoKeys(error.to_string()),
    }
}

impl FromIterator<Keys> for Keys {
    fn from_iter<I: IntoIterator<Item = Keys>>(all: I) -> Keys {
        Keys(all.into_iter().flat_map(|keys| keys.0).collect())
    }
}

impl Keys {
    /// Reads the private keys from a secret's text or a file, whatever stands around them. Fails if what is given has
    /// no valid key.
    pub fn load(given: Option<&PrivateKeys>) -> Result<Keys> {
        match given {
            None => Ok(Keys::default()),
            Some(PrivateKeys::Given(text)) => Keys::parse(&text.0, "the secret"),
            Some(PrivateKeys::File(path)) => match read_key_file(path) {
                KeyFileContent::Keys(text) => Keys::parse(&text.0, path),
                KeyFileContent::NoKeys(error) | KeyFileContent::Unreadable(error) => bail!(error),
            },
        }
    }

    /// Like [`Keys::load`], for a text that was read from `place`.
    pub fn parse(text: &str, place: &str) -> Result<Keys> {
        Ok(Keys(valid_keys(text, place)?.iter().filter_map(|key| pair(key)).collect()))
    }

    /// Whether one of these keys opens what is encrypted to `recipients`; true if there are no recipients.
    pub fn fit(&self, recipients: &[String]) -> bool {
        recipients.is_empty() || self.0.iter().any(|(_, public)| recipients.contains(public))
    }

    /// The public keys of these keys: those among `recipients`, or all if there are no recipients.
    pub fn public(&self, recipients: &[String]) -> Vec<String> {
        let all = self.0.iter().map(|(_, public)| public.clone());
        all.filter(|public| recipients.is_empty() || recipients.contains(public)).collect()
    }

    /// A reader of an object's unpacked content. It ends after `limit` bytes, whatever the object has.
    pub(crate) fn open<'a>(
        &self,
        from: impl BufRead + 'a,
        is_encrypted: bool,
        limit: u64,
    ) -> Result<impl Read + 'a> {
        let compressed: Box<dyn Read> = if is_encrypted {
            let opened =
                age::Decryptor::new_buffered(from)?.decrypt(self.0.iter().map(|(key, _)| &**key as _));
            Box::new(opened.map_err(|error| match error {
                age::DecryptError::NoMatchingKeys => Error::new(OtherKey),
                other => other.into(),
            })?)
        } else {
            Box::new(from)
        };
        Ok(zstd::Decoder::new(compressed)?.take(limit))
    }
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret as _;

    use super::*;

    fn load(bytes: impl AsRef<[u8]>) -> Result<Keys> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        Keys::load(Some(&PrivateKeys::File(file.path().display().to_string())))
    }

    #[test]
    fn a_key_is_read_as_people_save_it_or_the_cause_is_named() {
        let pair = age::pq::Identity::generate();
        let public = pair.to_public().to_string();
        let private = pair.to_string().expose_secret().to_owned();
        let saved = format!("# public key: {public}\r\n{private}\r\n");
        let utf16 =
            |order: fn(u16) -> [u8; 2]| format!("\u{feff}{saved}").encode_utf16().flat_map(order).collect();
        let exported = serde_json::json!({"notes": saved}).to_string().into_bytes();
        for bytes in
            [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), exported, saved.to_lowercase().into_bytes()]
        {
            assert!(load(bytes).unwrap().fit(std::slice::from_ref(&public)));
        }
        for (text, cause) in [
            (&private[..private.len() - 1], "has a damaged private key"),
            ("age-encryption.org/v1\n-> scrypt", "is itself encrypted"),
            (&public, "has only a public key"),
            ("", "has no private key"),
        ] {
            let told = load(text).err().unwrap().to_string();
            assert!(told.contains(cause) && !told.contains(&private[20..40]), "{told}");
        }
    }

    #[test]
    fn only_the_keys_of_a_key_file_are_passed_on() {
        let key =
            age::secrecy::ExposeSecret::expose_secret(&age::pq::Identity::generate().to_string()).to_owned();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), format!("password=hunter2\nkey={key}\n")).unwrap();
        assert_eq!(read_key_file(file.path().to_str().unwrap()), KeyFileContent::Keys(Secret(key)));
    }
}
