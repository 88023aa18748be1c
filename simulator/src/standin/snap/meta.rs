//! `meta/snap.yaml`: a snap's metadata. Invariant: a parsed snap has a name, a version, and apps with
//! commands.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use anyhow::Context;
use serde::Deserialize;

use super::{Done, error};
use crate::machine::local::process::run;

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Meta {
    pub name: String,
    #[serde(deserialize_with = "text")]
    pub version: String,
    #[serde(default)]
    pub summary: String,
    /// `base`, `os`, `snapd`, …; an application need not say that it is one.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    pub base: Option<String>,
    #[serde(default = "strict")]
    pub confinement: String,
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    #[serde(default)]
    pub apps: BTreeMap<String, App>,
    /// Plugs of the whole snap: just a name, or with attributes.
    #[serde(default)]
    pub plugs: BTreeMap<String, serde::de::IgnoredAny>,
}

/// A program or service of a snap.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct App {
    pub command: String,
    pub daemon: Option<String>,
    pub restart_condition: Option<String>,
    pub stop_timeout: Option<String>,
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    #[serde(default)]
    pub plugs: Vec<String>,
}

fn strict() -> String {
    "strict".to_owned()
}

/// Reads a version even if it looks like a number.
fn text<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let value = serde_json::Value::deserialize(deserializer)?;
    Ok(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

impl Meta {
    /// Parses the text of a `snap.yaml`.
    pub fn parse(text: &str) -> Done<Self> {
        let read: anyhow::Result<Self> = crate::yaml::read(text);
        read.map_err(|reason| error(format!("cannot read snap file: info failed to parse: {reason:#}")))
    }

    /// Reads the metadata of an unpacked snap.
    pub fn read(directory: &Path) -> Done<Self> {
        let path = directory.join("meta/snap.yaml");
        let unreadable =
            |reason: std::io::Error| error(format!("cannot read snap file: {}: {reason}", path.display()));
        Self::parse(&std::fs::read_to_string(&path).map_err(unreadable)?)
    }

    /// Reads the metadata of a snap file.
    pub fn of_file(file: &Path) -> Done<Self> {
        let text = run(Command::new("unsquashfs").arg("-cat").arg(file).arg("meta/snap.yaml"), "");
        Self::parse(&text.with_context(|| format!("cannot read snap file: {}", file.display()))?)
    }

    /// The unit of an app that is a service.
    pub fn service_name(&self, app: &str) -> String {
        format!("snap.{}.{app}.service", self.name)
    }

    /// The units of all services.
    pub fn services(&self) -> impl Iterator<Item = String> {
        let services = self.apps.iter().filter(|(_, app)| app.daemon.is_some());
        services.map(|(name, _)| self.service_name(name))
    }

    /// The command name of an app: `etcd.etcdctl`, or `etcd` for the app with the same name as its snap.
    pub fn command_name(&self, app: &str) -> String {
        if app == self.name { app.to_owned() } else { format!("{}.{app}", self.name) }
    }

    /// All plugs of the snap and of its apps.
    pub fn all_plugs(&self) -> BTreeSet<String> {
        let of_apps = self.apps.values().flat_map(|app| &app.plugs);
        self.plugs.keys().chain(of_apps).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_may_be_written_as_a_number_and_plugs_are_gathered() {
        let text = "name: tiny\nversion: 1.5\nplugs: {home: null}\napps:\n  tiny: {command: bin/a, daemon: simple, plugs: [network]}\n  tool: {command: bin/b}\n";
        let meta = Meta::parse(text).unwrap();
        assert_eq!((meta.version.as_str(), meta.confinement.as_str()), ("1.5", "strict"));
        assert_eq!(meta.all_plugs(), BTreeSet::from(["home", "network"].map(str::to_owned)));
        assert_eq!(meta.services().count(), 1);
        assert_eq!(
            (meta.command_name("tiny"), meta.command_name("tool")),
            ("tiny".to_owned(), "tiny.tool".to_owned())
        );
        assert!(Meta::parse("version: 1").is_err());
    }
}
