//! `bin-source` and `source-sum`: the upstream release to run instead of the snap. Nothing is trusted without
//! a checksum.

use std::fmt;
use std::path::PathBuf;

use etcd_charm_ports::digest::{hex, sha256};
use etcd_charm_ports::etcd::{Minor, Version};

use super::{Fault, OptionError, redact_option, typed};

/// The operator's release.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum WantedRelease {
    /// Upstream's, for the machine's architecture.
    #[display("upstream release {version}")]
    Upstream {
        /// Its version.
        version: Version,
        /// Its expected checksum; `None`: the one that upstream publishes beside it.
        sum: Option<Checksum>,
    },
    /// Any tarball.
    #[display("{source}")]
    Tarball {
        /// Where it is.
        source: ReleaseSource,
        /// Its expected checksum.
        sum: Checksum,
    },
}

impl WantedRelease {
    /// Identifies this combination of location and checksum, without revealing a URL's password.
    pub fn fingerprint(&self) -> String {
        let (location, sum) = match self {
            WantedRelease::Upstream { version, sum } => (version.to_string(), sum.as_ref()),
            WantedRelease::Tarball { source: ReleaseSource::Url(url), sum } => (url.clone(), Some(sum)),
            WantedRelease::Tarball { source, sum } => (source.to_string(), Some(sum)),
        };
        hex(sha256(format!("{location} {}", sum.map_or("", Checksum::digits))))
    }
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

    /// From its digits, in either case.
    pub fn parse(text: &str) -> Option<Checksum> {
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
            ReleaseSource::Url(url) => f.write_str(&redact_option(url)),
        }
    }
}

impl fmt::Debug for ReleaseSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ReleaseSource({self})")
    }
}

/// Only a version can do without a checksum.
pub(super) fn read(source: &str, sum: &str) -> Result<Option<WantedRelease>, OptionError> {
    const SUMS: &str = "the file's SHA-256 (64 hexadecimal digits) or SHA-1 (40)";
    const SOURCES: &str = "a version such as 3.6.16, http://…, https://…, file:///… or an absolute path";
    // The value is left out, because a URL may contain a password.
    let refuse = |option, problem| OptionError { option, problem, fault: Fault::Invalid(String::new()) };
    let require = |option, other, problem| OptionError { option, problem, fault: Fault::RequiredBy(other) };
    let checked =
        || checksum(sum).map_err(|fault| refuse("source-sum", format!("{fault}; accepted: {SUMS}")));
    if source.is_empty() {
        let problem = "required with source-sum; accepted: a version, or the URL or path of a tarball";
        return if sum.is_empty() {
            Ok(None)
        } else {
            Err(require("bin-source", "source-sum", problem.to_owned()))
        };
    }
    let number =
        source.trim_start_matches("etcd").trim_start_matches([' ', '-']).trim_start_matches(['v', 'V']);
    // A version's own parser ignores endings such as `-rc.1`, which name another release.
    if let Some(version) = number.parse::<Version>().ok().filter(|version| version.to_string() == number) {
        let sum = if sum.is_empty() { None } else { Some(checked()?) };
        return Ok(Some(WantedRelease::Upstream { version, sum }));
    }
    if let Ok(minor) = number.parse::<Minor>() {
        return Err(refuse("bin-source", format!("{minor} has no patch version; accepted: {SOURCES}")));
    }
    let Some(source) = location(&typed::url(source)) else {
        return Err(refuse(
            "bin-source",
            format!("neither a version nor the URL or path of a tarball; accepted: {SOURCES}"),
        ));
    };
    if sum.is_empty() {
        return Err(require(
            "source-sum",
            "bin-source",
            format!("required with bin-source; accepted: {SUMS}"),
        ));
    }
    Ok(Some(WantedRelease::Tarball { source, sum: checked()? }))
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
        (None, _) => Err(format!("{text:?} is invalid")),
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

    fn tarball(source: ReleaseSource, sum: Checksum) -> Result<Option<WantedRelease>, OptionError> {
        Ok(Some(WantedRelease::Tarball { source, sum }))
    }

    fn sha256() -> Checksum {
        Checksum::Sha256(SUM.to_lowercase())
    }

    #[test]
    fn every_form_of_url_and_checksum_is_accepted() {
        for text in ["/srv/etcd.tar.gz", "file:/srv/etcd.tar.gz", "file:///srv/etcd.tar.gz"] {
            assert_eq!(read(text, SUM), tarball(ReleaseSource::File("/srv/etcd.tar.gz".into()), sha256()));
        }
        let url = "https://host/etcd-v3.5.16-linux-amd64.tar.gz";
        assert_eq!(read(url, SUM), tarball(ReleaseSource::Url(url.into()), sha256()));
        let sha1 = Checksum::Sha1(SUM[..40].to_lowercase());
        assert_eq!(read(url, &SUM[..40]), tarball(ReleaseSource::Url(url.into()), sha1));
        assert_eq!(read("", ""), Ok(None));
    }

    #[test]
    fn a_version_means_upstreams_release_and_needs_no_checksum() {
        let upstream = |sum| Ok(Some(WantedRelease::Upstream { version: "3.6.16".parse().unwrap(), sum }));
        for text in ["3.6.16", "v3.6.16", "V3.6.16", "etcd-v3.6.16", "etcd 3.6.16"] {
            assert_eq!(read(text, ""), upstream(None), "{text}");
        }
        assert_eq!(read("3.6.16", SUM), upstream(Some(sha256())));
        assert_eq!(read("3.6.16", "abc").unwrap_err().option, "source-sum");
        assert!(
            read("v3.6", "").unwrap_err().to_string().starts_with("bin-source: 3.6 has no patch version; ")
        );
        for text in ["3.7.0-rc.1", "3.6.x", "latest", "3.6/stable", "etcd-v3.6.16-linux-amd64.tar.gz"] {
            assert!(read(text, "").unwrap_err().to_string().starts_with("bin-source: neither "), "{text}");
        }
    }

    #[test]
    fn unusable_values_are_reported_by_option() {
        let refused = |source: &str, sum: &str| read(source, sum).unwrap_err().to_string();
        assert!(refused("/x", "").starts_with("source-sum: required with bin-source; accepted: "));
        assert!(refused("", SUM).starts_with("bin-source: required with source-sum; accepted: "));
        for source in ["etcd.tar.gz", "ftp://x/y", "http://", "https:///x", "http://a b/", "file:x"] {
            assert!(
                refused(source, SUM)
                    .starts_with("bin-source: neither a version nor the URL or path of a tarball; "),
                "{source}"
            );
        }
        for sum in ["abc", &SUM[..63], &format!("{}g", &SUM[..63])] {
            assert!(refused("/x", sum).starts_with("source-sum: "), "{sum}");
        }
    }

    #[test]
    fn passwords_are_not_shown() {
        let source = ReleaseSource::Url("https://user:secret/secret@host:8443/a/b.tgz?token=secret".into());
        assert_eq!(source.to_string(), "https://<redacted>@host:8443/a/b.tgz?<redacted>");
        assert!(!format!("{source:?}").contains("secret"));
    }

    #[test]
    fn a_checksum_is_found_in_the_output_of_other_tools() {
        for form in ["{}  etcd.tar.gz", "{} *etcd.tar.gz", "sha256:{}", "SHA2-256(etcd.tar.gz)= {}"] {
            let wanted = read("HTTPS://host/A", &form.replace("{}", SUM));
            assert_eq!(wanted, tarball(ReleaseSource::Url("https://host/A".into()), sha256()), "{form}");
        }
        assert_eq!(checksum(&format!("{SUM}  a\n{SUM}  b")).unwrap_err(), "it has 2 checksums");
        assert_eq!(checksum(&SUM.repeat(2)).unwrap_err(), "it has 128 digits");
    }
}
