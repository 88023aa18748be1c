//! `bin-source` and `source-sum`: the upstream release to run instead of the snap. Nothing is trusted without
//! a checksum.

use std::fmt;
use std::path::PathBuf;

use super::{OptionError, typed};

/// A release tarball and its checksum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedRelease {
    /// Where it is.
    pub source: ReleaseSource,
    /// Its expected checksum.
    pub sum: Checksum,
}

/// Where a release tarball is.
#[derive(Clone, PartialEq, Eq)]
pub enum ReleaseSource {
    /// `http://…` or `https://…`; may contain a user's password.
    Url(String),
    /// Absolute path on the unit.
    File(PathBuf),
}

/// A checksum, lower-case hexadecimal.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Checksum {
    /// 64 digits.
    #[display("SHA-256 {_0}")]
    Sha256(String),
    /// 40 digits.
    #[display("SHA-1 {_0}")]
    Sha1(String),
}

impl Checksum {
    /// The digits.
    pub fn digits(&self) -> &str {
        match self {
            Checksum::Sha256(digits) | Checksum::Sha1(digits) => digits,
        }
    }

    fn parse(text: &str) -> Option<Checksum> {
        let digits = text.to_ascii_lowercase();
        let hexadecimal = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        match digits.len() {
            64 if hexadecimal => Some(Checksum::Sha256(digits)),
            40 if hexadecimal => Some(Checksum::Sha1(digits)),
            _ => None,
        }
    }
}

impl fmt::Display for ReleaseSource {
    /// Without user name and password, for logs and statuses.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReleaseSource::File(path) => write!(f, "{}", path.display()),
            ReleaseSource::Url(url) => {
                let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
                let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
                let (authority, path) = rest.split_at(end);
                let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
                let path = path.split(['?', '#']).next().unwrap_or_default();
                write!(f, "{scheme}://{host}{path}")
            }
        }
    }
}

impl fmt::Debug for ReleaseSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ReleaseSource({self})")
    }
}

/// The two options only work together.
pub(super) fn read(source: &str, sum: &str) -> Result<Option<WantedRelease>, OptionError> {
    const SUMS: &str = "the file's SHA-256 (64 hexadecimal digits) or SHA-1 (40)";
    const SOURCES: &str = "http://…, https://…, file:///… or an absolute path";
    let (option, problem) = match (location(&typed::url(source)), checksum(sum)) {
        _ if source.is_empty() && sum.is_empty() => return Ok(None),
        _ if source.is_empty() => {
            ("bin-source", "needed with source-sum; accepted: the URL or path of a tarball".to_owned())
        }
        _ if sum.is_empty() => ("source-sum", format!("needed with bin-source; accepted: {SUMS}")),
        (Some(source), Ok(sum)) => return Ok(Some(WantedRelease { source, sum })),
        (None, _) => ("bin-source", format!("not the address of a tarball; accepted: {SOURCES}")),
        (Some(_), Err(fault)) => ("source-sum", format!("{fault}; accepted: {SUMS}")),
    };
    Err(OptionError { option, problem })
}

/// The one checksum in the text, which may be a line from `sha256sum` or `openssl dgst`, or `sha256:…`.
fn checksum(text: &str) -> Result<Checksum, String> {
    let words = || text.split(|c: char| c.is_whitespace() || matches!(c, ':' | '='));
    let mut sums: Vec<Checksum> = words().filter_map(Checksum::parse).collect();
    let digits = words().filter(|word| word.bytes().all(|byte| byte.is_ascii_hexdigit())).map(str::len).max();
    match (sums.pop(), digits) {
        (Some(sum), _) if sums.is_empty() => Ok(sum),
        (Some(_), _) => Err(format!("it has {} checksums", sums.len() + 1)),
        (None, Some(digits @ 32..)) => Err(format!("it has {digits} digits")),
        (None, _) => Err(format!("{text:?}")),
    }
}

fn location(text: &str) -> Option<ReleaseSource> {
    let plain = !text.chars().any(|c| c.is_whitespace() || c.is_control());
    let path = text.strip_prefix("file://").or_else(|| text.strip_prefix("file:")).unwrap_or(text);
    let after =
        |scheme| text.strip_prefix(scheme).filter(|rest: &&str| !rest.starts_with('/') && !rest.is_empty());
    if plain && (after("http://").is_some() || after("https://").is_some()) {
        return Some(ReleaseSource::Url(text.to_owned()));
    }
    path.starts_with('/').then(|| ReleaseSource::File(PathBuf::from(path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SUM: &str = "ABCDEF0123456789abcdef0123456789abcdef0123456789abcdef0123456789";

    #[test]
    fn every_form_of_url_and_checksum_is_accepted() {
        let read = |source: &str, sum: &str| read(source, sum).unwrap().unwrap();
        let file = ReleaseSource::File("/srv/etcd.tar.gz".into());
        for text in ["/srv/etcd.tar.gz", "file:/srv/etcd.tar.gz", "file:///srv/etcd.tar.gz"] {
            assert_eq!(read(text, SUM).source, file, "{text}");
        }
        let url = "https://host/etcd-v3.5.16-linux-amd64.tar.gz";
        assert_eq!(read(url, SUM).source, ReleaseSource::Url(url.into()));
        assert_eq!(read(url, SUM).sum, Checksum::Sha256(SUM.to_lowercase()));
        assert_eq!(read(url, &SUM[..40]).sum, Checksum::Sha1(SUM[..40].to_lowercase()));
        assert_eq!(super::read("", ""), Ok(None));
    }

    #[test]
    fn unusable_values_are_reported_by_option() {
        let refused = |source: &str, sum: &str| read(source, sum).unwrap_err().to_string();
        assert!(refused("/x", "").starts_with("source-sum: needed with bin-source; accepted: "));
        assert!(refused("", SUM).starts_with("bin-source: needed with source-sum; accepted: "));
        for source in ["etcd.tar.gz", "ftp://x/y", "http://", "https:///x", "http://a b/", "file:x"] {
            assert!(
                refused(source, SUM).starts_with("bin-source: not the address of a tarball; "),
                "{source}"
            );
        }
        for sum in ["abc", &SUM[..63], &format!("{}g", &SUM[..63])] {
            assert!(refused("/x", sum).starts_with("source-sum: "), "{sum}");
        }
    }

    #[test]
    fn passwords_are_not_shown() {
        let source = ReleaseSource::Url("https://user:secret@host:8443/a/b.tgz?token=secret".into());
        assert_eq!(source.to_string(), "https://host:8443/a/b.tgz");
        assert!(!format!("{source:?}").contains("secret"));
    }

    #[test]
    fn a_checksum_is_found_in_the_output_of_other_tools() {
        for form in ["{}  etcd.tar.gz", "{} *etcd.tar.gz", "sha256:{}", "SHA2-256(etcd.tar.gz)= {}"] {
            let wanted = read("HTTPS://host/A", &form.replace("{}", SUM)).unwrap().unwrap();
            assert_eq!(wanted.sum, Checksum::Sha256(SUM.to_lowercase()), "{form}");
            assert_eq!(wanted.source, ReleaseSource::Url("https://host/A".into()));
        }
        assert_eq!(checksum(&format!("{SUM}  a\n{SUM}  b")).unwrap_err(), "it has 2 checksums");
        assert_eq!(checksum(&SUM.repeat(2)).unwrap_err(), "it has 128 digits");
    }
}
