//! Activates and deactivates a revision of a snap: mounts, links, data, wrappers, services. Invariant: every
//! step is idempotent, so a command that died half-way can be repeated.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::failure::task;
use super::meta::Meta;
use super::state::{Revision, place};
use super::unpack::content;
use super::{Done, error, services, units};
use crate::files::{self, create_directory, remove};
use crate::machine::local::process::run;
use crate::standin::service::protocol::Verb;
use crate::standin::units::files::UnitFiles;

/// Where a revision keeps its data.
pub fn data(snap: &str, revision: &str) -> PathBuf {
    Path::new("/var/snap").join(snap).join(revision)
}

/// Makes a revision appear below `/snap`.
pub fn mount(meta: &Meta, revision: &Revision) -> Done {
    let name = format!("Mount snap \"{}\" ({})", meta.name, revision.number);
    let unit = units::mount_name(&meta.name, &revision.number);
    write(&unit_path(&unit), &units::mount(meta, &revision.number, &content(&revision.hash)), 0o644)?;
    UnitFiles::system().enable(&unit).map_err(|reason| task(&name, reason))?;
    services::daemon_reload()?;
    services::perform(&name, Verb::Start, vec![unit])
}

/// Removes a revision, including its data.
pub fn unmount(snap: &str, revision: &str) -> Done {
    let unit = units::mount_name(snap, revision);
    services::run(Verb::Stop, vec![unit.clone()])?;
    remove_unit(&unit)?;
    remove(&place(snap, revision))?;
    Ok(remove(&data(snap, revision))?)
}

/// Removes the directories of a snap that has no revision any more.
pub fn remove_places(snap: &str) -> Done {
    remove(&Path::new("/snap").join(snap))?;
    Ok(remove(&Path::new("/var/snap").join(snap))?)
}

/// Copies the old revision's data for the new one.
pub fn copy_data(snap: &str, old: &str, new: &str) -> Done {
    let (from, to) = (data(snap, old), data(snap, new));
    remove(&to)?;
    let copied = run(Command::new("cp").arg("-a").arg(&from).arg(&to), "");
    copied.and_then(|_| files::sync_disk(&to)).or_else(|reason| {
        remove(&to)?;
        let what = format!("failed to copy \"{}\" to \"{}\": {reason:#}", from.display(), to.display());
        Err(task(&format!("Copy snap \"{snap}\" data"), what))
    })
}

/// Makes a mounted revision the current one: links, wrappers and units; does not start services.
pub fn link(meta: &Meta, revision: &Revision) -> Done {
    let (name, number) = (&meta.name, &revision.number);
    for directory in [data(name, number), data(name, "common"), "/snap/bin".into()] {
        create_directory(&directory)?;
    }
    replace_link(&place(name, "current"), number)?;
    replace_link(&data(name, "current"), number)?;
    for (app, settings) in &meta.apps {
        if settings.daemon.is_some() {
            let unit = unit_path(&meta.service_name(app));
            write(&unit, &units::service(meta, app, settings, number), 0o644)?;
        } else {
            // The real ones are links to /usr/bin/snap, which looks at the name it was called by.
            let command = meta.command_name(app);
            let text = format!("#!/bin/sh\nexec /usr/bin/snap run {command} \"$@\"\n");
            write(&Path::new("/snap/bin").join(command), &text, 0o755)?;
        }
    }
    services::daemon_reload()
}

/// Removes the wrappers and units of a revision; its services must be stopped.
pub fn unlink(meta: &Meta) -> Done {
    for (app, settings) in &meta.apps {
        if settings.daemon.is_some() {
            remove_unit(&meta.service_name(app))?;
        } else {
            remove(&Path::new("/snap/bin").join(meta.command_name(app)))?;
        }
    }
    services::daemon_reload()
}

fn remove_unit(unit: &str) -> Done {
    // A unit that is not enabled needs no disabling.
    drop(UnitFiles::system().disable(unit));
    Ok(remove(&unit_path(unit))?)
}

/// Removes the link to the current revision.
pub fn unpoint(snap: &str) -> Done {
    remove(&place(snap, "current"))?;
    Ok(remove(&data(snap, "current"))?)
}

/// Starts the enabled services of a snap; with `fresh` enables them first, as an install does.
pub fn start_services(meta: &Meta, revision: &str, fresh: bool) -> Done {
    let files = UnitFiles::system();
    let mut to_start = Vec::new();
    for unit in meta.services() {
        if fresh {
            files.enable(&unit).map_err(|reason| task("Start snap services", reason))?;
        }
        if files.enabled_state(&unit) == Some("enabled") {
            to_start.push(unit);
        }
    }
    services::daemon_reload()?;
    services::perform(&format!("Start snap \"{}\" ({revision}) services", meta.name), Verb::Start, to_start)
}

/// Stops the services of a snap.
pub fn stop_services(meta: &Meta) -> Done {
    services::run(Verb::Stop, meta.services().collect()).map(drop)
}

fn unit_path(unit: &str) -> PathBuf {
    Path::new(units::DIRECTORY).join(unit)
}

fn write(path: &Path, text: &str, mode: u32) -> Done {
    Ok(files::write_durably(path, text.as_bytes(), mode)?)
}

fn replace_link(link: &Path, target: &str) -> Done {
    let beside = link.with_extension("new");
    drop(fs::remove_file(&beside));
    symlink(target, &beside)
        .and_then(|()| fs::rename(&beside, link))
        .map_err(|reason| error(format!("cannot create {}: {reason}", link.display())))
}
