//! What all commands share: the store, the private keys, and a place for unfinished files.

use std::fs::{File, Permissions};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::host::directory;
use etcd_charm_ports::juju::proxies;
use etcd_charm_rules::options::PRIVATE_KEY;
use tempfile::TempDir;

use super::arguments::StoreOptions;
use super::failure::usage;
use super::{NAME, location, warn};
use crate::format::codec::Keys;
use crate::front::Front;
use crate::restore::log_reader::Reader;
use crate::restore::request::Whose;
use crate::restore::target::Target;
use crate::store::{Retries, Store};

/// The most bytes that are read of a file with keys.
const IDENTITY_MAX: u64 = 1 << 20;
/// The output in a printed command, if the operator has named none.
pub(super) const USUAL_OUTPUT: &str = "snapshot.db";

pub(super) struct Session<'a> {
    pub store: Store,
    keys: Keys,
    given: &'a StoreOptions,
}

impl Session<'_> {
    /// Checks the options and the environment, without connecting yet.
    pub fn open(given: &StoreOptions) -> Result<Session<'_>> {
        let environment = location::environment();
        let location = location::parse(&given.address, &environment)?;
        let keys: Result<Keys> = given.identity.iter().map(|path| read_keys(path)).collect();
        let keys = keys.map_err(|error| usage(format!("--identity: {error:#}")))?;
        let proxies = proxies::read(|name| environment.get(name).cloned());
        let retries = Retries::for_command(Front::CommandLine, |notice| warn(&notice));
        Ok(Session { store: Store::with_retries(&location, &proxies, retries)?, keys, given })
    }

    pub fn whose(&self) -> Whose<'_> {
        self.given.source.as_deref().map_or(Whose::Only, Whose::Named)
    }

    pub fn reader<'a>(&'a self, scratch: &'a Scratch) -> Reader<'a> {
        Reader {
            store: &self.store,
            keys: &self.keys,
            scratch_dir: scratch.0.path(),
            progress: self.store.progress(),
        }
    }

    /// The command that restores this target.
    pub fn restore_command(&self, source: &str, target: Target, output: &str) -> String {
        format!("{} --output {}", self.command("restore", source, target), quoted(output))
    }

    /// A command that reads this target with the same store and keys.
    pub fn command(&self, verb: &str, source: &str, target: Target) -> String {
        let mut command =
            format!("{NAME} {verb} {} --source {}", quoted(&self.given.address), quoted(source));
        command.extend(self.given.identity.iter().map(|file| format!(" --identity {}", quoted(file))));
        command + &target.in_words(Front::CommandLine)
    }
}

/// A path or an address as one word for a shell, which no program takes for an option.
pub(super) fn quoted(path: &str) -> String {
    let path = if path.starts_with('-') { format!("./{path}") } else { path.to_owned() };
    // Only a zero byte cannot be quoted, and no argument has one.
    shlex::try_quote(&path).unwrap_or_default().into_owned()
}

/// The file may be a pipe from a password manager.
fn read_keys(path: &str) -> Result<Keys> {
    ensure!(!path.contains(PRIVATE_KEY), "specify the path of a key file, not the key itself");
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(IDENTITY_MAX).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read {path}"))?;
    Keys::parse(&String::from_utf8_lossy(&bytes), path)
}

/// A private directory, which is removed when it is dropped.
pub(super) struct Scratch(TempDir);

impl Scratch {
    pub fn inside(parent: &Path) -> Result<Scratch> {
        let made = tempfile::Builder::new()
            .prefix(&format!("{NAME}-"))
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent);
        made.map(Scratch).with_context(|| format!("cannot write to {}", parent.display()))
    }

    /// Prefers `/var/tmp`, because `/tmp` may be in memory. A container may have only the latter.
    #[expect(clippy::disallowed_methods, reason = "`env::temp_dir` does not tell whether TMPDIR is set")]
    pub fn temporary() -> Result<Scratch> {
        let made = match std::env::var_os("TMPDIR").filter(|directory| !directory.is_empty()) {
            Some(directory) => Scratch::inside(directory.as_ref()),
            None => Scratch::inside("/var/tmp".as_ref()).or_else(|_| Scratch::inside("/tmp".as_ref())),
        };
        made.context("TMPDIR")
    }
}

impl Drop for Scratch {
    /// After an interruption a thread may still create one file, which makes this fail. `TempDir` then tries again.
    fn drop(&mut self) {
        let _ = directory::remove_if_exists(self.0.path());
    }
}
