//! What Juju has answered, kept from one hook to the next; [`etcd_charm_ports::juju::Memory`] decides which answers are
//! still valid.
//!
//! It only ever saves questions. A hook removes the note when it starts and writes a new one when it has
//! succeeded, so after a hook that failed, was killed or was skipped by an operator, Juju is asked for
//! everything again. The same applies after a boot, and when the charm, Juju's version or the unit's agent
//! has changed.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use etcd_charm_ports::clock;
use etcd_charm_ports::host::files;
use etcd_charm_ports::juju::{Answers, Context, Memory, Tools};
use serde::{Deserialize, Serialize};

use super::consumer_hook::FullRun;

/// Lost at every boot. The databags in it contain keys, so the services' sandboxes hide its directory.
const NOTE: &str = "/run/etcd-charm.secrets/answers";

/// In the charm's directory: makes every hook also ask Juju for remembered answers, and fail if they differ.
/// Only tests put it there.
const VERIFY: &str = "verify-memory";

/// Every answer is asked for again once a day, however certain it is.
const AGE_MAX_S: u64 = 86_400;

/// The socket that a unit's agent creates whenever it starts, beside the charm's directory.
const AGENT_SOCKET: &str = "run.socket";

#[derive(Debug, Serialize, Deserialize)]
struct Note {
    bound: String,
    /// Since when everything in it has been valid (Unix time, in seconds).
    since_s: u64,
    answers: Answers,
    /// The run that has left these answers.
    run: FullRun,
}

impl Note {
    fn read(path: &Path) -> Option<Note> {
        serde_json::from_slice(&files::read(path).ok()??).ok()
    }

    /// If the note cannot be written, the next hook just takes longer.
    fn leave(&self, path: &Path) {
        if let Err(error) = self.write(path) {
            tracing::debug!(error = %error, "could not cache Juju's responses");
        }
    }

    fn write(&self, path: &Path) -> Result<()> {
        if let Some(directory) = path.parent() {
            files::make_missing_dir(directory, 0o700)?;
        }
        files::write_atomic(path, &serde_json::to_vec(self)?, 0o600)?;
        Ok(())
    }
}

/// Text that differs if the file was created again.
fn file_identity(path: &Path) -> Option<String> {
    let file = std::fs::symlink_metadata(path).ok()?;
    Some(format!("{} {}.{}", file.ino(), file.ctime(), file.ctime_nsec()))
}

/// What a note belongs to, as text: if any of it has changed, the note is void.
fn bound(context: &Context) -> String {
    let charm = file_identity(&context.charm_dir.join("dispatch"));
    let agent = context.charm_dir.parent().and_then(|home| file_identity(&home.join(AGENT_SOCKET)));
    format!("{:?}", (&context.unit, &context.model_uuid, &context.juju, charm, agent))
}

/// A hook with memory.
#[derive(Debug)]
pub struct Hook {
    /// The tools, with this memory.
    pub tools: Tools,
    /// Where the next note goes.
    note: PathBuf,
    /// The note that this hook has found, if it is valid.
    earlier: Option<Note>,
    bound: String,
    since_s: u64,
}

/// Removes the note, so that only a hook that reaches [`Hook::keep`] or [`Hook::skip`] leaves one. An action
/// asks for everything, and leaves none.
pub fn begin(context: &Context, tools: &Tools) -> Result<Hook> {
    begin_at(Path::new(NOTE), context, tools, clock::now_s())
}

fn begin_at(path: &Path, context: &Context, tools: &Tools, now_s: u64) -> Result<Hook> {
    let note = Note::read(path);
    files::remove_if_exists(path)?;
    let bound = bound(context);
    let counts =
        |note: &Note| note.bound == bound && (note.since_s..note.since_s + AGE_MAX_S).contains(&now_s);
    let note = note.filter(counts);
    let since_s = note.as_ref().map_or(now_s, |note| note.since_s);
    let tools = if context.action_name.is_some() {
        tools.clone()
    } else {
        let is_verified = context.charm_dir.join(VERIFY).exists();
        let answers = note.as_ref().map(|note| note.answers.clone()).unwrap_or_default();
        tools.remembering(Memory::new(context, answers, is_verified))
    };
    Ok(Hook { tools, note: path.to_owned(), earlier: note, bound, since_s })
}

/// The answers in the note of the last run; `None` unless that was a successful hook.
pub fn last_answers() -> Option<Answers> {
    Note::read(Path::new(NOTE)).map(|note| note.answers)
}

/// Called before an action that may change what Juju was told.
pub fn forget() -> Result<()> {
    Ok(files::remove_if_exists(NOTE)?)
}

impl Hook {
    /// The last full run and its answers, if it has succeeded and they are still valid.
    pub(super) fn last_full_run(&self) -> Option<(&FullRun, &Answers)> {
        self.earlier.as_ref().map(|note| (&note.run, &note.answers))
    }

    /// Puts the earlier note back, since this hook ends without a full run.
    pub(super) fn skip(self) {
        if let Some(note) = &self.earlier {
            note.leave(&self.note);
        }
    }

    /// Writes a new note, since the hook has succeeded as far as the charm is concerned. What Juju may still
    /// reject is not in it. Fails only if remembered answers were verified and some are wrong.
    pub fn keep(self, context: &Context) -> Result<()> {
        let (answers, wrong) = self.tools.answers();
        if !wrong.is_empty() {
            bail!("{}", wrong.join("; "));
        }
        // Without an earlier note, a failed hook may be waiting. If the operator skips it, nothing announces its change.
        let may_precede_skipped_hook = context.is_exec && self.earlier.is_none();
        if answers == Answers::default() || may_precede_skipped_hook {
            return Ok(());
        }
        let run = FullRun::ending(context, &self.tools);
        Note { bound: self.bound, since_s: self.since_s, answers, run }.leave(&self.note);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::FakeTools;

    use super::*;

    fn context(charm: &Path, version: &str, action: bool) -> Context {
        let vars = |name: &str| match name {
            "JUJU_UNIT_NAME" => Some("etcd/0".to_owned()),
            "JUJU_VERSION" => Some(version.to_owned()),
            "JUJU_CHARM_DIR" => Some(charm.display().to_string()),
            "JUJU_HOOK_NAME" => Some("start".to_owned()),
            "JUJU_ACTION_NAME" => action.then(|| "maintain".to_owned()),
            _ => None,
        };
        Context::parse(vars, "dispatch").unwrap()
    }

    /// A unit's directory, containing a charm.
    struct Unit {
        home: tempfile::TempDir,
        juju: FakeTools,
    }

    impl Unit {
        fn new() -> Unit {
            let unit = Unit {
                home: tempfile::tempdir().unwrap(),
                juju: FakeTools::new().tool("config-get", "echo '{}'"),
            };
            std::fs::create_dir(unit.charm()).unwrap();
            unit.make("charm/dispatch");
            unit.make(AGENT_SOCKET);
            unit
        }

        fn charm(&self) -> std::path::PathBuf {
            self.home.path().join("charm")
        }

        fn note(&self) -> std::path::PathBuf {
            self.home.path().join("note")
        }

        /// Creates a file, or replaces it with a new one.
        fn make(&self, name: &str) {
            let path = self.home.path().join(name);
            std::fs::write(path.with_extension("new"), "x").unwrap();
            std::fs::rename(path.with_extension("new"), path).unwrap();
        }

        fn begin(&self, version: &str, now_s: u64) -> Hook {
            let context = context(&self.charm(), version, false);
            begin_at(&self.note(), &context, &self.juju.tools(), now_s).unwrap()
        }

        /// Runs a hook with one question; returns how often Juju was asked.
        async fn hook(&self, version: &str, now_s: u64) -> usize {
            let before = self.juju.calls().len();
            let hook = self.begin(version, now_s);
            assert!(!self.note().exists(), "it exists only between two hooks");
            hook.tools.config().await.unwrap();
            hook.keep(&context(&self.charm(), version, false)).unwrap();
            self.juju.calls().len() - before
        }
    }

    #[tokio::test]
    async fn a_note_is_valid_only_for_the_unchanged_unit() {
        let unit = Unit::new();
        assert_eq!(unit.hook("3.6.0", 1000).await, 1);
        assert_eq!(unit.hook("3.6.0", 1001).await, 0);
        assert_eq!(unit.hook("3.6.1", 1002).await, 1, "another Juju");
        unit.make("charm/dispatch");
        assert_eq!(unit.hook("3.6.1", 1003).await, 1, "another charm");
        unit.make(AGENT_SOCKET);
        assert_eq!(unit.hook("3.6.1", 1004).await, 1, "the agent was restarted");
        assert_eq!(unit.hook("3.6.1", 1005).await, 0);
        std::fs::write(unit.note(), "{").unwrap();
        assert_eq!(unit.hook("3.6.1", 1006).await, 1, "half a note");
    }

    #[tokio::test]
    async fn everything_is_asked_for_once_a_day() {
        let unit = Unit::new();
        unit.hook("3.6.0", 1000).await;
        assert_eq!(unit.hook("3.6.0", 1000 + AGE_MAX_S / 2).await, 0);
        assert_eq!(unit.hook("3.6.0", 1000 + AGE_MAX_S).await, 1, "hooks in between do not extend its life");
        assert_eq!(unit.hook("3.6.0", 999).await, 1, "the clock was set");
    }

    #[tokio::test]
    async fn a_hook_that_has_not_succeeded_leaves_nothing() {
        let unit = Unit::new();
        unit.hook("3.6.0", 1000).await;
        drop(unit.begin("3.6.0", 1001));
        assert_eq!(unit.hook("3.6.0", 1002).await, 1);
    }

    #[tokio::test]
    async fn an_exec_after_a_failed_hook_leaves_nothing() {
        let unit = Unit::new();
        drop(unit.begin("3.6.0", 1000));
        let exec = unit.begin("3.6.0", 1001);
        exec.tools.config().await.unwrap();
        exec.keep(&Context { is_exec: true, ..context(&unit.charm(), "3.6.0", false) }).unwrap();
        assert!(!unit.note().exists());
    }

    #[tokio::test]
    async fn a_skipped_hook_leaves_the_note_as_it_was() {
        let unit = Unit::new();
        unit.hook("3.6.0", 1000).await;
        let before = std::fs::read(unit.note()).unwrap();
        unit.begin("3.6.0", 1001).skip();
        assert_eq!(std::fs::read(unit.note()).unwrap(), before);
    }

    #[tokio::test]
    async fn an_action_asks_for_everything_and_leaves_nothing() {
        let unit = Unit::new();
        unit.hook("3.6.0", 1000).await;
        let context = context(&unit.charm(), "3.6.0", true);
        let action = begin_at(&unit.note(), &context, &unit.juju.tools(), 1001).unwrap();
        action.tools.config().await.unwrap();
        action.keep(&context).unwrap();
        assert_eq!(unit.juju.calls().len(), 2);
        assert!(!unit.note().exists());
    }

    #[tokio::test]
    async fn a_note_is_private_to_root_and_verified_answers_must_match() {
        use std::os::unix::fs::PermissionsExt as _;
        let unit = Unit::new();
        unit.hook("3.6.0", 1000).await;
        assert_eq!(std::fs::metadata(unit.note()).unwrap().permissions().mode() & 0o777, 0o600);
        unit.make(&format!("charm/{VERIFY}"));
        assert_eq!(unit.hook("3.6.0", 1001).await, 1, "Juju is asked too");
    }
}
