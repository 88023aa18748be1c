//! `etcd-backupctl restore`.

use std::path::{Path, PathBuf};

use anyhow::Result;
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{UsersVersion, Version};
use etcd_charm_ports::host::files;
use etcd_charm_rules::decide::disasters::revision;

use super::Output;
use super::arguments::Restore;
use super::failure::{usage, with_advice};
use super::session::{Scratch, Session, USUAL_OUTPUT, quoted};
use crate::front::Front;
use crate::restore::snapshot_file::{self, Snapshot};
use crate::restore::target::Choice;
use crate::restore::{rebuild, request};
use crate::time::Timestamp;

pub(super) async fn run(session: &Session<'_>, given: &Restore) -> Result<Output> {
    let now = Timestamp::from_millis(clock::now_ms());
    let target = given.state.target(now)?;
    let path = given.output.as_deref().map(free_path).transpose()?;
    let scratch = path.as_deref().and_then(Path::parent).map_or_else(Scratch::temporary, Scratch::inside)?;
    let reader = session.reader(&scratch);
    let source = request::find(reader.store, session.whose(), target.backup, target.depth()).await?;
    let Choice { plan, warnings } =
        request::plan(reader, &source, target, None).await.map_err(with_advice)?;
    request::refuse_ambiguous(reader, &source, target, &plan).await?;
    let manifest = rebuild::open_manifest(reader, &plan.source, plan.full).await.map_err(with_advice)?;
    let version: Option<Version> = manifest.etcd_version.parse().ok();

    let mut warnings: Vec<String> =
        warnings.iter().map(|warning| warning.in_words(Front::CommandLine)).collect();
    let mut lines = vec![
        format!("source: {}", plan.source),
        format!("timeline: {}", plan.timeline),
        format!("backup: {}", plan.full.id),
        format!("etcd-version: {}", manifest.etcd_version.escape_debug()),
        format!("replayed-revisions: {}", plan.revision - plan.full.id.revision),
        format!("revision: {}", plan.revision),
    ];
    let name = given.output.as_deref().unwrap_or(USUAL_OUTPUT);
    let next = match path {
        Some(path) if !given.dry_run => {
            let next_users = request::next_users(reader.store, &source, target, &plan).await;
            // Nothing waits after this, so no interruption is reported once the file exists.
            let snapshot = snapshot_file::write(reader, &plan, &path).await.map_err(with_advice)?;
            lines.push(format!("time: {}", snapshot.reached.at));
            lines.push(format!("keys: {}", snapshot.keys));
            lines.push(format!("output: {name}"));
            let tool = version.as_ref().map_or(Tool::CURRENT, Tool::of);
            warnings.extend(cautions(&snapshot, next_users, tool).into_iter().map(str::to_owned));
            warnings.extend(snapshot.clients.encryption_warning());
            if files::others_can_read(&path) {
                warnings.push(format!("other users can read {name}, because its file system ignores modes"));
            }
            let first = revision::first(clock::now_s(), source.highest_revision());
            tool.command(name, first - snapshot.contents.last_key_revision)
        }
        _ => session.restore_command(&source.name, target.pinned(&source, &plan), name),
    };
    lines.push(format!("next: {next}"));
    Ok(Output { lines, warnings, ..Output::default() })
}

fn free_path(name: &str) -> Result<PathBuf> {
    if matches!(name, "" | "-") || name.ends_with('/') {
        return Err(usage(format!("--output: {name:?}; accepted: the name of a new file")));
    }
    let path = std::path::absolute(name)?;
    if path.symlink_metadata().is_ok() {
        return Err(usage(format!(
            "--output: {name} already exists: choose another name, or move the existing file"
        )));
    }
    if let Some(parent) = path.parent().filter(|parent| !parent.is_dir()) {
        return Err(usage(format!("--output: the directory {} does not exist", parent.display())));
    }
    Ok(path)
}

/// The program that makes a data directory of a snapshot.
#[derive(Clone, Copy)]
struct Tool {
    name: &'static str,
    can_bump: bool,
}

impl Tool {
    const CURRENT: Tool = Tool { name: "etcdutl", can_bump: true };

    /// The one that comes with this etcd.
    fn of(version: &Version) -> Tool {
        match (version.major, version.minor) {
            (3, 4) => Tool { name: "etcdctl", can_bump: version.patch >= 27 },
            (3, 5) => Tool { can_bump: version.patch >= 10, ..Tool::CURRENT },
            _ => Tool::CURRENT,
        }
    }

    fn command(self, snapshot: &str, bump: i64) -> String {
        let command = format!("{} snapshot restore {} --data-dir restored.etcd", self.name, quoted(snapshot));
        if self.can_bump { format!("{command} --bump-revision {bump} --mark-compacted") } else { command }
    }
}

/// What the charm's own restore would take care of.
fn cautions(snapshot: &Snapshot, next_users: Option<UsersVersion>, tool: Tool) -> Vec<&'static str> {
    let mut cautions = Vec::new();
    if snapshot.keys == 0 {
        cautions.push("the snapshot has no keys; etcd-backupctl list shows other sources and times");
    }
    if snapshot.users.is_on {
        cautions.push(
            "etcd authentication is enabled in the snapshot, and backups do not include the CAs: to \
             connect, start etcd with --client-cert-auth and your own CA, and use a client certificate with \
             the common name root",
        );
    }
    if next_users.is_some_and(|next| next != snapshot.users) {
        cautions.push(
            "the users and roles come from the full backup, and the next full backup has different ones: \
             check them after the restore",
        );
    }
    if !snapshot.contents.alarms.is_empty() {
        cautions.push(
            "the snapshot has an active alarm: once etcd is running, clear it with etcdctl alarm disarm",
        );
    }
    if !tool.can_bump {
        cautions.push(
            "this version of etcd does not support --bump-revision: restart all clients that cache keys",
        );
    }
    cautions
}
