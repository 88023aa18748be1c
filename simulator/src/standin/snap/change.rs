//! `install`, `refresh`, `remove`, `revert`, `switch`. Invariant: a failed change leaves the previous
//! revision in use.

use std::path::Path;

use super::arguments::Arguments;
use super::channel::Channel;
use super::failure::task;
use super::meta::Meta;
use super::state::{Installed, Revision, State, Store, place};
use super::unpack::{content, unpack};
use super::{Done, Failure, activate, error, settings, store};
use crate::standin::output;

/// How many revisions of a snap are kept, including the current one.
const KEPT: usize = 2;

/// An unpacked snap.
struct Source {
    meta: Meta,
    hash: String,
    /// The store's number; `None` for a local file.
    number: Option<String>,
    tracking: Option<Channel>,
}

impl Source {
    fn of(file: &Path, number: Option<String>, tracking: Option<Channel>) -> Done<Self> {
        let hash = unpack(file)?;
        Ok(Self { meta: Meta::read(&content(&hash))?, hash, number, tracking })
    }

    fn of_store(name: &str, channel: Channel, arguments: &Arguments) -> Done<Self> {
        let release = store::find(Path::new(store::DIRECTORY), name, &channel)?;
        if let Some(wanted) = arguments.revision.as_ref().filter(|wanted| **wanted != release.number) {
            return Err(error(format!("snap \"{name}\" not available at revision {wanted}")));
        }
        Self::of(&release.file, Some(release.number), Some(channel))
    }
}

pub fn install(store: &Store, arguments: &Arguments) -> Done {
    arguments.snap()?;
    for word in &arguments.words {
        let is_file = word.contains('/') || word.ends_with(".snap");
        let meta = is_file.then(|| Meta::of_file(Path::new(word)));
        let summary = match meta {
            Some(Ok(meta)) => format!("Install \"{}\" snap from file \"{word}\"", meta.name),
            _ => format!("Install \"{word}\" snap"),
        };
        let text = store.change(&summary, |state| {
            let source =
                if is_file { local(Path::new(word), arguments) } else { named(state, word, arguments) };
            put_to_use(state, source?, arguments, "installed")
        })?;
        output::line(&text);
    }
    Ok(())
}

fn local(file: &Path, arguments: &Arguments) -> Done<Source> {
    let shown = file.display();
    if !file.exists() {
        return Err(error(format!("cannot open \"{shown}\": open {shown}: no such file or directory")));
    }
    if !arguments.dangerous {
        return Err(error(format!("cannot find signatures with metadata for snap/component \"{shown}\"")));
    }
    Source::of(file, None, None)
}

fn named(state: &State, name: &str, arguments: &Arguments) -> Done<Source> {
    if state.snaps.contains_key(name) {
        let text = format!("snap \"{name}\" is already installed, see 'snap help refresh'");
        return Err(Failure::Nothing(text));
    }
    let channel = Channel::parse(arguments.channel.as_deref().unwrap_or("stable"), None)?;
    Source::of_store(name, channel, arguments)
}

/// The output of `snap` for a completed change.
pub fn told(name: &str, version: &str, channel: &Channel, done: &str) -> String {
    let shown = Some(channel.to_string()).filter(|channel| channel != "latest/stable");
    let shown = shown.map(|channel| format!(" ({channel})")).unwrap_or_default();
    format!("{name}{shown} {version} from Canonical** {done}")
}

/// Checks a revision's requirements, then makes it the current one; restores the old one on failure.
fn put_to_use(state: &mut State, source: Source, arguments: &Arguments, done: &str) -> Done<String> {
    let Source { meta, hash, number, tracking } = source;
    let mut snap = state.snaps.get(&meta.name).cloned().unwrap_or_default();
    snap.classic |= arguments.classic;
    check(&meta, &snap, arguments)?;
    fetch_prerequisites(state, &meta)?;
    let text = tracking.as_ref().map(|channel| told(&meta.name, &meta.version, channel, done));
    let text = text.unwrap_or_else(|| format!("{} {} {done}", meta.name, meta.version));
    let number = number.unwrap_or_else(|| {
        snap.local_count += 1;
        format!("x{}", snap.local_count)
    });
    let revision = Revision { number, version: meta.version.clone(), hash };
    let before = state.snaps.get(&meta.name).map(|_| state.meta(&meta.name)).transpose()?;
    let old = snap.current.clone();
    if let Err(failure) = change_over(&meta, &revision, before.as_ref().map(|before| (before, old.as_str())))
    {
        undo(state, &meta, &revision, before.as_ref())?;
        return Err(failure);
    }
    snap.current.clone_from(&revision.number);
    snap.revisions.retain(|kept| kept.number != revision.number);
    snap.revisions.push(revision);
    // Installing a file does not change the tracked channel.
    snap.tracking = tracking.map(|channel| channel.to_string()).or(snap.tracking);
    while snap.revisions.len() > KEPT {
        let surplus = snap.revisions.remove(0);
        activate::unmount(&meta.name, &surplus.number)?;
    }
    state.snaps.insert(meta.name, snap);
    Ok(text)
}

fn check(meta: &Meta, snap: &Installed, arguments: &Arguments) -> Done {
    let (name, is_classic) = (&meta.name, meta.confinement == "classic");
    if is_classic && !snap.classic {
        return Err(error(format!(
            "This revision of snap \"{name}\" was published using classic confinement: repeat the command with --classic."
        )));
    }
    if !is_classic && arguments.classic {
        return Err(error(format!("snap \"{name}\" is not compatible with --classic")));
    }
    Ok(())
}

/// An application needs its base and the snap `snapd`, even if it comes from a file. snapd asks the store for
/// them in this order, and reports the first that it does not get.
fn fetch_prerequisites(state: &mut State, meta: &Meta) -> Done {
    if meta.kind.as_ref().is_some_and(|kind| kind != "app") {
        return Ok(());
    }
    for (what, name) in [("snap base", meta.base.as_deref().unwrap_or("core")), ("system snap", "snapd")] {
        if state.snaps.contains_key(name) || state.prerequisites.contains(name) {
            continue;
        }
        if store::is_offline(Path::new(store::DIRECTORY)) {
            let why = format!("cannot install {what} \"{name}\": persistent network error");
            return Err(task(&format!("Ensure prerequisites for \"{}\" are available", meta.name), why));
        }
        state.prerequisites.insert(name.to_owned());
    }
    Ok(())
}

/// Switches from the current revision, if any, to another.
fn change_over(meta: &Meta, revision: &Revision, before: Option<(&Meta, &str)>) -> Done {
    activate::mount(meta, revision)?;
    if let Some((old, number)) = before {
        activate::stop_services(old)?;
        // After a power cut the new revision may already have been in use, with data of its own.
        let target = std::fs::read_link(place(&meta.name, "current"));
        let is_linked = target.is_ok_and(|target| target == Path::new(&revision.number));
        if number != revision.number && !is_linked {
            activate::copy_data(&meta.name, number, &revision.number)?;
        }
        for (app, settings) in &old.apps {
            // Services missing from the new revision are removed; the others stay enabled or disabled.
            if meta.apps.get(app).is_none_or(|new| new.daemon.is_some() != settings.daemon.is_some()) {
                let gone = Meta { apps: [(app.clone(), settings.clone())].into(), ..old.clone() };
                activate::unlink(&gone)?;
            }
        }
    }
    activate::link(meta, revision)?;
    activate::start_services(meta, &revision.number, before.is_none())
}

fn undo(state: &State, meta: &Meta, revision: &Revision, before: Option<&Meta>) -> Done {
    activate::stop_services(meta)?;
    let Some(before) = before else {
        activate::unlink(meta)?;
        activate::unmount(&meta.name, &revision.number)?;
        return activate::remove_places(&meta.name);
    };
    let old = state.snap(&meta.name)?;
    activate::link(before, old.revision()?)?;
    if !old.revisions.iter().any(|kept| kept.number == revision.number) {
        activate::unmount(&meta.name, &revision.number)?;
    }
    activate::start_services(before, &old.current, false)
}

pub fn refresh(store: &Store, arguments: &Arguments) -> Done {
    if arguments.hold || arguments.unhold {
        return settings::hold(store, arguments);
    }
    let named = !arguments.words.is_empty();
    let names = if named { arguments.words.clone() } else { store.read().refreshable() };
    let mut done = 0;
    for name in &names {
        let summary = format!("Refresh \"{name}\" snap");
        match store.change(&summary, |state| refresh_one(state, name, arguments)) {
            Ok(text) => {
                output::line(&text);
                done += 1;
            }
            Err(Failure::Nothing(_)) if !named => {}
            Err(failure) => return Err(failure),
        }
    }
    if done == 0 && !named {
        return Err(Failure::Nothing("All snaps up to date.".to_owned()));
    }
    Ok(())
}

fn refresh_one(state: &mut State, name: &str, arguments: &Arguments) -> Done<String> {
    let snap = state.snap(name)?;
    let is_local = snap.is_local();
    if snap.disabled {
        return Err(error(format!(
            "cannot refresh \"{name}\": refreshing disabled snap \"{name}\" not supported"
        )));
    }
    if is_local && !arguments.amend {
        return Err(error(format!(
            "local snap \"{name}\" is unknown to the store, use --amend to proceed anyway"
        )));
    }
    let (current, channel) = Channel::change(snap.tracking.as_deref(), arguments.channel.as_deref())?;
    let hash = snap.revision()?.hash.clone();
    let source = Source::of_store(name, channel.clone(), arguments)?;
    if source.hash != hash || is_local {
        return put_to_use(state, source, arguments, "refreshed");
    }
    if channel == current {
        return Err(Failure::Nothing(format!("snap \"{name}\" has no updates available")));
    }
    state.snap_mut(name)?.tracking = Some(channel.to_string());
    Ok(told(name, &source.meta.version, &channel, "refreshed"))
}

pub fn switch(store: &Store, arguments: &Arguments) -> Done {
    let name = arguments.snap()?;
    let channel = store.change(&format!("Switch \"{name}\" snap"), |state| {
        let snap = state.snap_mut(name)?;
        let (_, channel) = Channel::change(snap.tracking.as_deref(), arguments.channel.as_deref())?;
        snap.tracking = Some(channel.to_string());
        Ok(channel)
    })?;
    output::line(&format!("\"{name}\" switched to the \"{channel}\" channel"));
    Ok(())
}

pub fn revert(store: &Store, arguments: &Arguments) -> Done {
    let name = arguments.snap()?;
    let version = store.change(&format!("Revert \"{name}\" snap"), |state| {
        let nowhere = || error(format!("cannot revert \"{name}\": no revision to revert to"));
        let snap = state.snaps.get(name).ok_or_else(nowhere)?;
        let before = state.meta(name)?;
        let earlier = snap.revisions.iter().take_while(|revision| revision.number != snap.current);
        let revision = earlier.last().ok_or_else(nowhere)?.clone();
        let meta = Meta::read(&place(name, &revision.number))?;
        activate::stop_services(&before)?;
        activate::link(&meta, &revision)?;
        activate::start_services(&meta, &revision.number, false)?;
        state.snap_mut(name)?.current.clone_from(&revision.number);
        Ok(revision.version)
    })?;
    output::line(&format!("{name} reverted to {version}"));
    Ok(())
}

/// `snap enable` and `snap disable`.
pub fn set_enabled(store: &Store, arguments: &Arguments) -> Done {
    let verb = arguments.verb.as_str();
    for name in &arguments.words {
        store.change(&format!("{verb} \"{name}\" snap"), |state| {
            let (meta, snap) = (state.meta(name)?, state.snap(name)?);
            if snap.disabled == (verb == "disable") {
                return Err(error(format!("cannot {verb} \"{name}\": snap \"{name}\" already {verb}d")));
            }
            if snap.disabled {
                activate::link(&meta, snap.revision()?)?;
                activate::start_services(&meta, &snap.current, true)?;
            } else {
                activate::stop_services(&meta)?;
                activate::unlink(&meta)?;
                activate::unpoint(name)?;
            }
            state.snap_mut(name)?.disabled = verb == "disable";
            Ok(())
        })?;
        output::line(&format!("{name} {verb}d"));
    }
    Ok(())
}

pub fn remove(store: &Store, arguments: &Arguments) -> Done {
    for name in &arguments.words {
        store.change(&format!("Remove \"{name}\" snap"), |state| {
            let Some(snap) = state.snaps.get(name).cloned() else {
                return Err(Failure::Nothing(format!("snap \"{name}\" is not installed")));
            };
            if let Some(number) = &arguments.revision {
                return remove_revision(state, name, number);
            }
            // After a power cut it may already be unmounted; then its services are gone too.
            if let Ok(meta) = state.meta(name) {
                activate::stop_services(&meta)?;
                activate::unlink(&meta)?;
            }
            for revision in &snap.revisions {
                activate::unmount(name, &revision.number)?;
            }
            activate::remove_places(name)?;
            state.snaps.remove(name);
            Ok(())
        })?;
        let which = arguments.revision.as_ref().map(|number| format!(" (revision {number})"));
        output::line(&format!("{name}{} removed", which.unwrap_or_default()));
    }
    Ok(())
}

/// Removes a revision that is not in use.
fn remove_revision(state: &mut State, name: &str, number: &str) -> Done {
    let snap = state.snap_mut(name)?;
    if snap.current == number && !snap.disabled {
        return Err(error(format!("cannot remove active revision {number} of snap \"{name}\"")));
    }
    let count = snap.revisions.len();
    snap.revisions.retain(|revision| revision.number != number);
    if snap.revisions.len() == count {
        return Err(Failure::Nothing(format!("snap \"{name}\" is not installed")));
    }
    activate::unmount(name, number)
}
