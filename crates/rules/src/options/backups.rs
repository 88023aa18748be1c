//! The options about backups.

use std::time::Duration;

use etcd_charm_ports::paths::backups::BUILT_IN;
use etcd_charm_ports::times::DAY_S;

use super::calendar::{self, Calendar};
use super::{Tiers, typed};

/// The most public keys in `backup_recipients`. Each adds up to 2 KiB to every object in the store.
const RECIPIENTS_MAX: usize = 20;
/// The directories where etcd or the charm keep their own files, and where the store therefore must not be.
const TAKEN: [&str; 4] = ["/var/snap/etcd", "/var/lib/etcd-charm", "/media/etcd", BUILT_IN];

/// The options that start with `backup_`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Backups {
    /// What `backup_directory` selects.
    pub directory: BackupDirectory,
    /// When full backups are taken: the text of a [`Calendar`].
    pub schedule: String,
    /// How many full backups are kept at least.
    pub keep: usize,
    /// Which older full backups are kept too.
    pub tiers: Tiers,
    /// How far back the log reaches, in seconds; 0: there is none.
    pub log_window_s: u64,
    /// The public keys of age to which backups are encrypted, sorted.
    pub recipients: Vec<String>,
    /// The operator has said that backups are not to be encrypted, whatever a restore has brought.
    pub wants_plain: bool,
    /// Where the private keys are that open encrypted backups.
    pub identity: Option<KeyPlace>,
}

/// The value of `backup_directory`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum BackupDirectory {
    /// The option is empty, so the cluster's default applies.
    #[default]
    Unset,
    /// `local`: the built-in store, while no other store is related.
    BuiltIn,
    /// `none`: no built-in store.
    Off,
    /// The directory that is the store.
    Path(String),
}

/// Where the operator has put private keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyPlace {
    /// In the Juju secret with this id, including `secret:`.
    Secret(String),
    /// In this file on the unit.
    File(String),
}

impl KeyPlace {
    /// Parses `backup_identity` or the parameter `identity`; `None` for an empty text. An error never repeats the text,
    /// which may be a private key.
    pub fn parse(text: &str) -> Result<Option<KeyPlace>, &'static str> {
        let id = text.strip_prefix("secret:").unwrap_or(text);
        let is_id = |id: &str| id.len() == 20 && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
        match text {
            "" => Ok(None),
            _ if is_private_key(text) => Err(EXPOSED),
            _ if text.starts_with('/') => Ok(Some(KeyPlace::File(text.to_owned()))),
            _ if id.rsplit('/').next().is_some_and(is_id) => {
                Ok(Some(KeyPlace::Secret(format!("secret:{id}"))))
            }
            _ => Err(
                "the value is invalid; accepted: the ID of a Juju secret (secret:…), or the absolute path of a file on the unit",
            ),
        }
    }
}

/// How every private key of age begins.
pub const PRIVATE_KEY: &str = "AGE-SECRET-KEY";
const EXPOSED: &str = "this is a private key, and Juju has now recorded it: generate a new key pair, and \
    keep the new private key in a Juju secret or a file";

fn is_private_key(text: &str) -> bool {
    let text = text.to_uppercase();
    [PRIVATE_KEY, "PRIVATE KEY-----", "PRIVATE KEY BLOCK-----"].iter().any(|mark| text.contains(mark))
}

/// What kind of public key a word in lower case belongs to, if it is a kind that the charm does not encrypt to.
fn foreign_key(word: &str) -> Option<&'static str> {
    let begins = |starts: &[&str]| starts.iter().any(|start| word.starts_with(start));
    if begins(&["ssh-", "ssh2", "ecdsa-sha2-", "sk-ssh-", "sk-ecdsa-"]) {
        Some("an SSH key")
    } else if begins(&["age1yubikey1", "age1tpm1", "age1se1", "age1tag1"]) {
        Some("an age plugin key")
    } else {
        (word == "pgp").then_some("an OpenPGP key")
    }
}

/// Parses `backup_directory`. The path goes into a systemd unit file, so characters with a meaning there are refused.
pub(super) fn directory(text: &str) -> Result<BackupDirectory, String> {
    let path = text.strip_prefix("file://").unwrap_or(text);
    let parts: Vec<&str> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    let is_odd = path.contains(|c: char| c.is_control() || "\"'\\%#".contains(c)) || parts.contains(&"..");
    let tidy = format!("/{}", parts.join("/"));
    match TAKEN.iter().find(|taken| std::path::Path::new(&tidy).starts_with(taken)) {
        _ if text.is_empty() => Ok(BackupDirectory::Unset),
        _ if text.eq_ignore_ascii_case("none") => Ok(BackupDirectory::Off),
        _ if text.eq_ignore_ascii_case("local") || path.starts_with('/') && tidy == BUILT_IN => {
            Ok(BackupDirectory::BuiltIn)
        }
        _ if text.starts_with("s3://") => Err(format!("{text:?} is a bucket; relate s3-credentials instead")),
        _ if !path.starts_with('/') || parts.is_empty() || is_odd => Err(format!(
            "{text:?} is invalid; accepted: empty, local, none, or an absolute path such as /srv/etcd-backups"
        )),
        Some(taken) => Err(format!(
            "{taken} is reserved for etcd; accepted: a directory on a network share or a second disk"
        )),
        None => Ok(BackupDirectory::Path(tidy)),
    }
}

pub(super) fn schedule(text: &str) -> Result<String, String> {
    let text = if text.is_empty() { "0/6:00" } else { text };
    let accepted =
        "accepted: a cron line, or times in systemd's calendar notation such as hourly or 0/6:00, in UTC";
    let wrong = || format!("{text:?}{}; {accepted}", calendar::fault(text));
    Calendar::parse(text).map(|_| text.to_owned()).ok_or_else(wrong)
}

/// Parses `backup_log_window` into seconds; 0 means no log.
pub(super) fn window(text: &str) -> Result<u64, String> {
    let seconds = match text.to_lowercase().as_str() {
        "" => Some(7 * DAY_S),
        "0" | "off" | "no" | "none" | "false" => Some(0),
        _ => typed::duration(text).as_ref().map(Duration::as_secs),
    };
    let seconds = seconds.filter(|seconds| *seconds <= 60 * DAY_S);
    seconds.ok_or_else(|| {
        format!(
            "{text:?} is invalid; accepted: a duration of up to 60 days, such as 7d or 36h, or 0 to \
            disable the change log"
        )
    })
}

/// Parses a public key of age, post-quantum or classic.
#[expect(deprecated, reason = "the `age` of today's distributions knows only classic keys")]
pub fn recipient(text: &str) -> Option<Box<dyn age::Recipient>> {
    let classic = || text.parse::<age::x25519::Recipient>().ok().map(|key| Box::new(key) as _);
    text.parse::<age::pq::Recipient>().ok().map(|key| Box::new(key) as _).or_else(classic)
}

/// Parses `backup_recipients` into sorted keys. The text may also be the output of `age-keygen`, or a file of
/// recipients with comments.
pub(super) fn recipients(text: &str) -> Result<Vec<String>, String> {
    if is_private_key(text) {
        return Err(EXPOSED.to_owned());
    }
    // A file in UTF-16 leaves zeros and an unreadable byte order mark, and a JSON export has its line breaks escaped.
    let text = text.replace(['\0', char::REPLACEMENT_CHARACTER], "").replace("\\r", "").replace("\\n", "\n");
    let text = text.to_lowercase().replace("# public key:", "").replace("public key:", "");
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default());
    let mut keys: Vec<String> = lines.flat_map(typed::items).map(str::to_owned).collect();
    keys.sort();
    keys.dedup();
    let accepted = "accepted: age public keys (age1…), as printed by age-keygen";
    if let Some(kind) = keys.iter().find_map(|word| foreign_key(word)) {
        return Err(format!("the charm cannot encrypt to {kind}; {accepted}"));
    }
    match keys.iter().find(|key| recipient(key).is_none()) {
        Some(key) if key.starts_with("age1") => Err(format!("{key:?} is truncated or mistyped; {accepted}")),
        Some(key) => Err(format!("{key:?} is invalid; {accepted}")),
        None if keys.len() > RECIPIENTS_MAX => {
            Err(format!("{} keys; accepted: up to {RECIPIENTS_MAX}", keys.len()))
        }
        // Backups would not be encrypted, although somebody meant them to be.
        None if keys.is_empty() && !text.is_empty() => Err(format!("it contains no key; {accepted}")),
        None => Ok(keys),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_people_paste_them() {
        assert_eq!(directory("/srv//my backups/"), Ok(BackupDirectory::Path("/srv/my backups".to_owned())));
        assert_eq!(directory("None"), Ok(BackupDirectory::Off));
        assert_eq!(directory("Local"), Ok(BackupDirectory::BuiltIn));
        assert_eq!(directory(&format!("{BUILT_IN}/")), Ok(BackupDirectory::BuiltIn));
        assert!(directory(&format!("{BUILT_IN}/mine")).is_err(), "remove-old-data would list it");
        for wrong in ["backups", "/", "/srv/../etc", "/srv/100%", "/media/etcd/b", "s3://b"] {
            assert!(directory(wrong).is_err(), "{wrong}");
        }
        assert_eq!([window(""), window("Off"), window("1 week")], [Ok(7 * DAY_S), Ok(0), Ok(7 * DAY_S)]);
        assert!(window("7").is_err() && window("1y").is_err());
        let key = age::pq::Identity::generate().to_public().to_string();
        for typed in [
            format!("Public key: {key}"),
            format!("# ops\r\n{key}\r\n# public key: {key}"),
            format!("# ops\\r\\n{key}\\n"),
            format!("\u{fffd}\u{fffd}{key}\r"),
        ] {
            assert_eq!(recipients(&typed), Ok(vec![key.clone()]));
        }
        assert!(
            recipients(&key[..30]).unwrap_err().contains("is truncated") && recipients("# none").is_err()
        );
        let id = "d4k2m8nmp25c77u0a1b0";
        assert_eq!(KeyPlace::parse(id), Ok(Some(KeyPlace::Secret(format!("secret:{id}")))));
    }

    #[test]
    fn a_key_of_another_kind_is_called_what_it_is() {
        for (text, kind) in [
            ("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5 ada@example.org", "an SSH key"),
            ("ecdsa-sha2-nistp256 AAAAE2VjZHNh", "an SSH key"),
            ("---- BEGIN SSH2 PUBLIC KEY ----\nAAAAB3Nza", "an SSH key"),
            ("-----BEGIN PGP PUBLIC KEY BLOCK-----\nmQINB", "an OpenPGP key"),
            ("age1yubikey1qqqq", "an age plugin key"),
        ] {
            assert!(recipients(text).unwrap_err().contains(kind), "{text}");
        }
        let key = age::pq::Identity::generate().to_public().to_string();
        assert!(recipients(&format!("# was ssh-rsa; the private key is in the safe\n{key}")).is_ok());
    }

    #[test]
    fn a_private_key_is_refused_and_not_repeated() {
        assert_eq!(recipients("-----BEGIN OPENSSH PRIVATE KEY-----\n+b3Bl"), Err(EXPOSED.to_owned()));
        assert_eq!(recipients("AGE-SECRET-KEY-1QQQ"), Err(EXPOSED.to_owned()));
        assert_eq!(KeyPlace::parse("AGE-SECRET-KEY-1QQQ"), Err(EXPOSED));
    }
}
