//! etcd's configuration file as it was found, and the mark of a server that has not read it yet.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use etcd_charm_ports::etcd::{ConfigError, OnDisk, read_config, tls_listener};

/// etcd's configuration file, parsed once. One that cannot be parsed still shows that etcd was set up here.
#[derive(Debug, Clone)]
pub struct ConfigFile {
    text: String,
    parsed: Result<OnDisk, Arc<ConfigError>>,
}

impl ConfigFile {
    /// The file with this content.
    pub fn new(text: impl Into<String>) -> ConfigFile {
        let text = text.into();
        ConfigFile { parsed: read_config(&text).map_err(Arc::new), text }
    }

    /// Its content.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// What it says, or why it is not an etcd configuration.
    pub fn parsed(&self) -> Result<&OnDisk, Arc<ConfigError>> {
        self.parsed.as_ref().map_err(Arc::clone)
    }

    /// What it says, leaving out lines that cannot be parsed: a typo must not make the charm look for the data
    /// in another place, or turn the v2 store off. Of two lines with the same key the last counts.
    pub fn legible(&self) -> OnDisk {
        self.parsed.clone().unwrap_or_else(|_| {
            let (sound, broken): (Vec<_>, Vec<_>) =
                self.text.lines().map(str::trim_start).partition(|line| read_config(line).is_ok());
            let guessed: Vec<String> = broken.into_iter().filter_map(mended).collect();
            let lines = guessed.iter().map(String::as_str).chain(sound);
            let by_key: BTreeMap<_, _> =
                lines.filter_map(|line| Some((line.split_once(':')?.0.trim(), line))).collect();
            read_config(&by_key.into_values().collect::<Vec<_>>().join("\n")).unwrap_or_default()
        })
    }

    /// `data-dir` if it is missing, `wal-dir` if it is misspelled: etcd ignores keys that it does not know.
    pub fn lost_setting(&self) -> Option<&'static str> {
        let said = self.legible();
        if said.data_dir.is_none_or(|path| path.trim().is_empty()) {
            return Some("data-dir");
        }
        let is_meant =
            self.text.to_lowercase().lines().any(|line| line.starts_with("wal") && line.contains('/'));
        (is_meant && said.wal_dir.is_none()).then_some("wal-dir")
    }
}

/// A broken line that says where the data is, with its punctuation corrected. Leaving it out would lead to the
/// usual place, which may hold a stale copy. It counts only if no sound line has the same key.
fn mended(line: &str) -> Option<String> {
    let is_syntax = |one: char| one.is_whitespace() || ":=,\"'[]{}".contains(one);
    let (key, rest) = line.split_once(is_syntax).filter(|(key, _)| ["data-dir", "wal-dir"].contains(key))?;
    let path = rest.split(" #").next()?.trim_matches(is_syntax).replace('\'', "''");
    let mended = format!("{key}: '{path}'");
    (!path.is_empty() && read_config(&mended).is_ok()).then_some(mended)
}

/// The running server was started with different files from those on disk. Displayed as the mark's text.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, derive_more::Display)]
#[display("{}", answers_at.map(|at| format!("https://{at}")).unwrap_or_default())]
pub struct RestartDue {
    /// Where it answers until its restart, if that was known.
    pub answers_at: Option<SocketAddr>,
}

impl RestartDue {
    /// From the mark's text: the server's client URL, or nothing.
    pub fn parse(text: &str) -> RestartDue {
        RestartDue { answers_at: tls_listener(text) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_cannot_be_parsed_keeps_its_text() {
        let file = ConfigFile::new("name: [");
        assert_eq!(file.text(), "name: [");
        assert_eq!(file.parsed().unwrap_err().to_string(), "cannot read etcd's configuration file");
    }

    #[test]
    fn a_typo_hides_neither_the_data_directory_nor_the_v2_store() {
        for typo in ["name: [", "\tdebug: true", "snapshot-count: many", "oops"] {
            let file = ConfigFile::new(format!("enable-v2: true\n{typo}\ndata-dir: /srv/etcd\n"));
            assert!(file.parsed().is_err(), "{typo}");
            let said = file.legible();
            assert_eq!((said.data_dir.as_deref(), said.enable_v2), (Some("/srv/etcd"), true), "{typo}");
        }
        assert_eq!(ConfigFile::new("name: a\n wal-dir: /fast").legible().wal_dir.as_deref(), Some("/fast"));
    }

    #[test]
    fn a_typo_in_the_line_that_names_a_directory_does_not_hide_it() {
        for typo in
            [": \"/srv/etcd", ": '/srv/etcd", ":/srv/etcd", " /srv/etcd", "=/srv/etcd", ": [/srv/etcd]"]
        {
            let said = |key: &str| ConfigFile::new(format!("name: a\n{key}{typo}\n")).legible();
            assert_eq!(said("data-dir").data_dir.as_deref(), Some("/srv/etcd"), "{typo}");
            assert_eq!(said("wal-dir").wal_dir.as_deref(), Some("/srv/etcd"), "{typo}");
        }
        let data_dir = |text: &str| ConfigFile::new(text).legible().data_dir;
        assert_eq!(data_dir("data-dir: /srv: it's").as_deref(), Some("/srv: it's"), "not the usual place");
        assert_eq!(data_dir("data-dir: /srv\ndata-dir /old").as_deref(), Some("/srv"), "a sound line wins");
        assert_eq!(data_dir("data-dir: \"/srv, # moved").as_deref(), Some("/srv"));
        assert_eq!(data_dir("name: a\ndata-dir-old /srv"), None);
    }

    #[test]
    fn a_file_that_no_longer_says_where_the_data_is_is_recognized() {
        let lost = |text: &str| ConfigFile::new(text).lost_setting();
        for text in ["", "# Written by", "name: a\ndata-d", "data-dir:", "data_dir: /srv", "#data-dir: /srv"]
        {
            assert_eq!(lost(text), Some("data-dir"), "{text}");
        }
        for line in ["wal_dir: /fast", "waldir: /fast", "WAL-DIR: /fast"] {
            assert_eq!(lost(&format!("data-dir: /srv\n{line}")), Some("wal-dir"), "{line}");
        }
        for line in ["", "wal-dir:", "wal-dir: /fast", "wal-dir /fast", "# wal-dir: /fast", "max-wals: 5"] {
            assert_eq!(lost(&format!("data-dir: /srv\n{line}")), None, "{line}");
        }
    }

    #[test]
    fn the_mark_of_a_due_restart_can_be_read_back() {
        for text in ["https://127.0.0.1:2379", "https://[fd00::1]:2379", ""] {
            assert_eq!(RestartDue::parse(text).to_string(), text);
        }
    }
}
