//! What a file is, judging by its first bytes. Names say nothing: Juju wants every resource to end in `.gz`.

use etcd_charm_ports::etcd;

/// How many bytes it takes to tell: one header of tar.
pub(super) const HEAD: usize = 512;

/// What a file is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A file of bbolt, which other programs than etcd use too.
    Database,
    Gzip,
    Tar,
    Zip,
    /// Something that people mistake for a snapshot, or wrap one in.
    Unread(Unread),
    Other,
}

/// A format that is not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unread {
    /// What it is, and the command that unpacks it. The output is named after the input, which may be the output of
    /// another such command.
    Packed(&'static str, &'static str),
    /// What it is, and what to do instead.
    Mistaken(&'static str),
}

use Unread::{Mistaken, Packed};

const AGE: Unread = Packed("encrypted with age", "age -d -i KEY <FILE >FILE.gz");
const GPG: Unread = Packed("encrypted with GnuPG", "gpg -d <FILE >FILE.gz");
const ZSTD: Unread = Packed("compressed with zstd", "zstd -dc <FILE >FILE.gz");
const PAGE: Unread = Mistaken(
    "a web page or an XML document, perhaps the error page of a failed download; download the snapshot again",
);

const SIGNATURES: &[(&[u8], Unread)] = &[
    (b"\xfd7zXZ\0", Packed("compressed with xz", "xz -dc <FILE >FILE.gz")),
    (b"\x28\xb5\x2f\xfd", ZSTD),
    // pzstd starts with a frame that others skip.
    (b"\x50\x2a\x4d\x18", ZSTD),
    (b"BZh", Packed("compressed with bzip2", "bzip2 -dc <FILE >FILE.gz")),
    (b"\x04\x22\x4d\x18", Packed("compressed with lz4", "lz4 -dc <FILE >FILE.gz")),
    (b"7z\xbc\xaf\x27\x1c", Packed("a 7z archive", "7z x FILE")),
    (b"Rar!\x1a\x07", Packed("a RAR archive", "unrar x FILE")),
    (b"age-encryption.org/", AGE),
    (b"-----BEGIN AGE ENCRYPTED FILE-----", AGE),
    (b"-----BEGIN PGP MESSAGE-----", GPG),
    (b"Salted__", Packed("encrypted with OpenSSL", "openssl enc -d -CIPHER -pbkdf2 <FILE >FILE.gz")),
    (
        b"$ANSIBLE_VAULT;",
        Packed("encrypted with Ansible Vault", "ansible-vault decrypt --output FILE.gz FILE"),
    ),
    (b"SQLite format 3\0", Mistaken("a SQLite database, not an etcd database; attach an etcd snapshot")),
    (
        b"\xff\xfe",
        Mistaken(
            "UTF-16 text (PowerShell's > operator converts any file to UTF-16); copy the snapshot again \
             with scp",
        ),
    ),
    (b"<?xml", PAGE),
    (b"<!DOCTYPE", PAGE),
    (b"<!doctype", PAGE),
    (b"<html", PAGE),
];

impl Kind {
    /// `head`: the first [`HEAD`] bytes, or the whole file if it is shorter.
    pub fn of(head: &[u8]) -> Kind {
        match head {
            _ if etcd::starts_like_database(head) => Kind::Database,
            // Before all others, since it starts with any name.
            _ if is_tar(head) => Kind::Tar,
            [0x1f, 0x8b, ..] => Kind::Gzip,
            [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] => Kind::Zip,
            // OpenPGP has no signature: the packet with the session key, its length, and its version.
            [0x84 | 0x8c | 0xc1 | 0xc3, _, 3..=6, ..] | [0x85 | 0xc1, _, _, 3 | 6, ..] => Kind::Unread(GPG),
            _ if is_base64(head) => Kind::Unread(Packed("encoded in base64", "base64 -di <FILE >FILE.gz")),
            _ => {
                let known = SIGNATURES.iter().find(|(signature, _)| head.starts_with(signature));
                known.map_or(Kind::Other, |(_, unread)| Kind::Unread(*unread))
            }
        }
    }
}

impl Unread {
    /// Why the file that `subject` names is not restored, and what to do.
    pub fn explain(self, subject: &str) -> String {
        match self {
            Packed(what, command) => format!(
                "{subject} is {what}, which restore cannot read: unpack it ({command}), and attach the \
                 result under a name that ends in .gz"
            ),
            Mistaken(what) => format!("{subject} is {what}"),
        }
    }
}

/// The oldest format has no signature, but all have a checksum.
fn is_tar(head: &[u8]) -> bool {
    if head.len() != HEAD {
        return false;
    }
    let mut header = tar::Header::from_byte_slice(head).clone();
    let stated = header.cksum().ok();
    header.set_cksum();
    stated == header.cksum().ok()
}

/// Its lines are long, unlike those of a list of words or numbers.
fn is_base64(head: &[u8]) -> bool {
    let is_digit = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/=".contains(byte);
    head.get(..60).is_some_and(|line| line.iter().all(is_digit))
        && head.iter().all(|byte| is_digit(byte) || b"\r\n".contains(byte))
}
