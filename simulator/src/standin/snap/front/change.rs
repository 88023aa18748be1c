//! `install`, `refresh`, `revert`, `remove`, `enable`, `disable`. Invariant: whatever is about to come from
//! the store is recorded before snapd is called, and snapd finds its own links while it works.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::super::arguments::Arguments;
use super::super::change::told;
use super::super::channel::Channel;
use super::super::meta::Meta;
use super::super::store::{self, Release};
use super::super::{Done, Failure, error};
use super::behind::{Front, SETTLE, is_file, relay};
use super::links::Links;
use super::real::Row;
use super::record::{Pending, Record};
use crate::standin::output;

/// How long the helper waits for snapd to finish a change, and how often it checks.
const PATIENCE: Duration = Duration::from_secs(20 * 60);
const PAUSE: Duration = Duration::from_millis(200);

/// Carries out the request.
pub fn run(front: &Front, arguments: &Arguments) -> Done<u8> {
    let lock = match front.records.try_lock()? {
        Some(lock) => lock,
        None => {
            let busy = front.records.read()?.pending;
            if let Some(pending) = busy.filter(|pending| concerns(arguments, pending)) {
                return Err(in_progress(&pending));
            }
            front.records.lock()?
        }
    };
    let mut record = settle(front)?;
    if let Some(pending) = &record.pending
        && concerns(arguments, pending)
    {
        return Err(in_progress(pending));
    }
    let change = Change { front, arguments, lock: &lock };
    let code = match arguments.verb.as_str() {
        "install" if !arguments.words.iter().any(|word| is_file(word)) => change.install(&mut record),
        "refresh" => change.refresh(&mut record),
        _ => change.pass_on(&record),
    };
    settle(front)?;
    drop(lock);
    code
}

/// Leaves `snap switch` and `snap connect` to snapd. While it changes the snap it would reject them too, but
/// would call a refresh an install.
pub fn pass_on_unless_busy(front: &Front, arguments: &Arguments) -> Done<u8> {
    match front.records.read()?.pending.filter(|pending| concerns(arguments, pending)) {
        Some(pending) if front.real.is_changing(&pending.name)? => Err(in_progress(&pending)),
        _ => Err(front.real.become_it(&arguments.given)),
    }
}

/// Whether the arguments name the snap that is being changed, one of its plugs, or its snap file.
fn concerns(arguments: &Arguments, pending: &Pending) -> bool {
    let name = pending.name.as_str();
    let is_its_file =
        |word: &str| is_file(word) && Meta::of_file(Path::new(word)).is_ok_and(|meta| meta.name == name);
    arguments.words.iter().any(|word| word.split(':').next() == Some(name) || is_its_file(word))
}

fn in_progress(pending: &Pending) -> Failure {
    error(format!("snap \"{}\" has \"{}\" change in progress", pending.name, pending.kind))
}

/// One call.
struct Change<'a> {
    front: &'a Front,
    arguments: &'a Arguments,
    lock: &'a File,
}

impl Change<'_> {
    /// Leaves the work to snapd, with snapd's own links and revisions.
    fn pass_on(&self, record: &Record) -> Done<u8> {
        let is_removal = self.arguments.verb == "remove";
        let mut words = self.arguments.given.clone();
        for (name, numbers) in &record.snaps {
            let links = Links { root: &self.front.root, name };
            links.hide(numbers)?;
            let named = self.arguments.given.contains(name);
            for (revision, number) in numbers.iter().filter(|_| named) {
                for word in &mut words {
                    if *word == format!("--revision={number}") {
                        *word = format!("--revision={revision}");
                    }
                }
            }
            if named && is_removal && self.arguments.revision.is_none() {
                numbers.iter().try_for_each(|(revision, number)| links.remove(revision, number))?;
            }
        }
        Ok(relay(&self.front.real.change(&words, self.lock)?))
    }

    /// `snap install NAME…`.
    fn install(&self, record: &mut Record) -> Done<u8> {
        if self.arguments.words.is_empty() {
            return Err(self.front.real.become_it(&self.arguments.given));
        }
        for name in &self.arguments.words {
            if !self.front.real.revisions(name)?.is_empty() {
                output::error_line(&format!("snap \"{name}\" is already installed, see 'snap help refresh'"));
                continue;
            }
            let channel = Channel::parse(self.arguments.channel.as_deref().unwrap_or("stable"), None)?;
            let release = self.find(name, &channel)?;
            let code = self.bring_in(record, &Wanted { name, release, channel, kind: "install" })?;
            if code != 0 {
                return Ok(code);
            }
        }
        Ok(0)
    }

    /// Finds it by channel, or by number in whatever channel it was released to.
    fn find(&self, name: &str, channel: &Channel) -> Done<Release> {
        let Some(wanted) = &self.arguments.revision else {
            return store::find(&self.front.store, name, channel);
        };
        let mut releases = store::releases(&self.front.store, name)?.into_iter();
        let found = releases.find(|release| release.number == *wanted);
        found.ok_or_else(|| error(format!("snap \"{name}\" not available at revision {wanted}")))
    }

    /// `snap refresh [NAME…]`.
    fn refresh(&self, record: &mut Record) -> Done<u8> {
        let mut names = self.arguments.words.clone();
        let everything = names.is_empty();
        if everything {
            names.extend(record.snaps.keys().cloned());
        }
        let mut moved = 0;
        for name in &names {
            let rows = self.front.real.revisions(name)?;
            let numbers = record.snaps.get(name).cloned().unwrap_or_default();
            let row = rows.iter().find(|row| !row.is_disabled);
            let number = row.and_then(|row| numbers.get(&row.revision));
            // snapd says what is wrong with a snap that is not installed, disabled, or not from the store.
            let Some(row) = row.filter(|_| number.is_some() || self.arguments.amend) else {
                if everything {
                    continue;
                }
                return self.pass_on(record);
            };
            match self.refresh_one(record, name, row, number)? {
                Some(0) => moved += 1,
                Some(code) => return Ok(code),
                None if everything => {}
                None => output::error_line(&format!("snap \"{name}\" has no updates available")),
            }
        }
        if everything && moved == 0 {
            output::error_line("All snaps up to date.");
        }
        Ok(0)
    }

    /// The exit code, or `None` if there is nothing to do.
    fn refresh_one(
        &self,
        record: &mut Record,
        name: &str,
        row: &Row,
        number: Option<&String>,
    ) -> Done<Option<u8>> {
        let (current, channel) = Channel::change(row.tracking.as_deref(), self.arguments.channel.as_deref())?;
        let release = self.find(name, &channel)?;
        if number != Some(&release.number) {
            let wanted = Wanted { name, release, channel, kind: "refresh" };
            return self.bring_in(record, &wanted).map(Some);
        }
        if channel == current {
            return Ok(None);
        }
        let answer = self.front.real.run(&["switch", name, &format!("--channel={channel}")])?;
        if answer.code != 0 {
            return Ok(Some(relay(&answer)));
        }
        output::line(&told(name, &row.version, &channel, "refreshed"));
        Ok(Some(0))
    }

    /// Passes a file from the store to snapd.
    fn bring_in(&self, record: &mut Record, wanted: &Wanted<'_>) -> Done<u8> {
        let name = wanted.name;
        let version = Meta::of_file(&wanted.release.file)?.version;
        let before = self.front.real.revisions(name)?.into_iter().map(|row| row.revision).collect();
        record.pending = Some(Pending {
            name: name.to_owned(),
            number: wanted.release.number.clone(),
            tracking: wanted.channel.to_string(),
            before,
            kind: format!("{}-snap", wanted.kind),
        });
        self.front.records.write(record)?;
        if self.front.helped {
            start_helper()?;
        }
        if let Some(numbers) = record.snaps.get(name) {
            Links { root: &self.front.root, name }.hide(numbers)?;
        }
        let file = wanted.release.file.to_string_lossy();
        let mut words = vec!["install", "--dangerous"];
        words.extend(self.arguments.classic.then_some("--classic"));
        words.push(&file);
        let answer = self.front.real.change(&words, self.lock)?;
        *record = settle(self.front)?;
        if answer.code != 0 {
            return Ok(relay(&answer));
        }
        output::line(&told(name, &version, &wanted.channel, &format!("{}ed", wanted.kind)));
        Ok(0)
    }
}

/// The release that a snap should be changed to.
struct Wanted<'a> {
    name: &'a str,
    release: Release,
    channel: Channel,
    /// `install` or `refresh`.
    kind: &'static str,
}

/// Starts the helper. It survives if this process is killed, so that a change which snapd then completes
/// still appears under its store number.
fn start_helper() -> Done {
    let failed = |reason: std::io::Error| error(format!("cannot start the snap helper: {reason}"));
    let program = std::env::current_exe().map_err(failed)?;
    let mut command = Command::new("setsid");
    command.arg("--fork").arg(program).arg(SETTLE).current_dir("/").process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().map(drop).map_err(failed)
}

/// Waits until no change is in progress, then updates the links.
pub fn settle_in_time(front: &Front) -> Done {
    let end = Instant::now() + PATIENCE;
    loop {
        let lock = front.records.lock()?;
        let settled = settle(front);
        drop(lock);
        match settled {
            Ok(record) if record.pending.is_none() => return Ok(()),
            Ok(_) if Instant::now() > end => return Err(error("snapd has not finished its change in time")),
            // snapd may not be up yet.
            Err(failure) if Instant::now() > end => return Err(failure),
            _ => std::thread::sleep(PAUSE),
        }
    }
}

/// Updates the record and the links to match snapd's state; call with the lock held.
pub fn settle(front: &Front) -> Done<Record> {
    let mut record = front.records.read()?;
    let found = record.clone();
    if let Some(pending) = &record.pending {
        if front.real.is_changing(&pending.name)? {
            return Ok(record);
        }
        let pending = pending.clone();
        end(front, &mut record, &pending)?;
    }
    for (name, numbers) in &mut record.snaps {
        let links = Links { root: &front.root, name };
        for (revision, number) in numbers.clone() {
            if !links.has(&revision) {
                links.remove(&revision, &number)?;
                numbers.remove(&revision);
            }
        }
    }
    record.snaps.retain(|_, numbers| !numbers.is_empty());
    if record != found {
        front.records.write(&record)?;
    }
    // Last: whoever sees the store's number in a link expects it in `snap list` too.
    for (name, numbers) in &record.snaps {
        Links { root: &front.root, name }.show(numbers)?;
    }
    Ok(record)
}

/// Handles a finished change of snapd: either another revision is in use, or the previous one still is.
fn end(front: &Front, record: &mut Record, pending: &Pending) -> Done {
    let links = Links { root: &front.root, name: &pending.name };
    let numbers = record.snaps.entry(pending.name.clone()).or_default();
    record.pending = None;
    let Some(revision) = links.in_use(numbers)?.filter(|revision| !pending.before.contains(revision)) else {
        return Ok(());
    };
    // A store number is unique, so an earlier revision with the same number is the same release and can be
    // removed.
    let earlier: Vec<String> =
        numbers.iter().filter(|(_, number)| **number == pending.number).map(|(old, _)| old.clone()).collect();
    for old in earlier {
        links.remove(&old, &pending.number)?;
        numbers.remove(&old);
        // A revision that cannot be removed is treated as an operator's `x` revision from now on, although it
        // is not.
        front.real.run(&["remove", &pending.name, &format!("--revision={old}")])?;
    }
    numbers.insert(revision, pending.number.clone());
    let answer = front.real.run(&["switch", &pending.name, &format!("--channel={}", pending.tracking)])?;
    if answer.code == 0 { Ok(()) } else { Err(error(answer.stderr.trim().trim_start_matches("error: "))) }
}
