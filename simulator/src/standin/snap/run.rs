//! `snap run`: from the name of an app to its program. Invariant: the environment matches snapd's, and so do
//! the parts of confinement that affect operators: a strict snap has its own `/tmp`, and without
//! `removable-media` sees nothing in `/media` and `/mnt`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::mount::MsFlags;
use nix::sched::{CloneFlags, unshare};

use super::meta::{App, Meta};
use super::state::{Installed, Store, place};
use super::{Done, activate, error};
use crate::machine::local::mounts;
use crate::standin::service::spawn::GO_SETTINGS;
use crate::standin::units::words;

/// `run SNAP[.APP] ARGUMENT…`: returns only on failure.
pub fn run(given: &[OsString]) -> Done {
    let (name, arguments) =
        given.split_first().ok_or_else(|| error("need the application to run as argument"))?;
    let name = &*name.to_string_lossy();
    let (snap, app) = name.split_once('.').unwrap_or((name, name));
    let installed = &linked(snap)?;
    let place = place(snap, &installed.current);
    let meta = Meta::read(&place)?;
    let app = meta.apps.get(app).ok_or_else(|| error(format!("cannot find app \"{app}\" in \"{snap}\"")))?;
    let variables = environment(&meta, app, installed);
    let words = command_words(app, &place, &variables)?;
    if meta.confinement == "strict" {
        confine(snap, installed)?;
    }
    let (program, rest) = words.split_first().ok_or_else(|| error("cannot run an empty command"))?;
    let failure = Command::new(program).args(rest).args(arguments).envs(GO_SETTINGS).envs(&variables).exec();
    Err(error(format!("cannot run {program}: {failure}")))
}

/// The revision that the `current` link points to: during a change the link is ahead of the state, which is
/// written at the end, and services are started in between.
fn linked(snap: &str) -> Done<Installed> {
    let link = place(snap, "current");
    let target = std::fs::read_link(&link).map_err(|_| {
        error(format!(
            "cannot find current revision for snap {snap}: readlink {}: no such file or directory",
            link.display()
        ))
    })?;
    let noted = Store::open(&[])?.read().snaps.get(snap).cloned();
    Ok(Installed { current: target.display().to_string(), ..noted.unwrap_or_default() })
}

/// The words of the app's command, with variables expanded and the program's path inside the snap.
fn command_words(app: &App, snap: &Path, variables: &BTreeMap<String, String>) -> Done<Vec<String>> {
    let invalid = || error(format!("cannot read the command \"{}\"", app.command));
    let split = words::split(&app.command).ok_or_else(invalid)?;
    let mut words: Vec<String> = split.iter().map(|word| words::substitute(word, variables, true)).collect();
    if let Some(program) = words.first_mut().filter(|program| !program.starts_with('/')) {
        *program = snap.join(&*program).display().to_string();
    }
    Ok(words)
}

/// Debian's name for the architecture.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

fn environment(meta: &Meta, app: &App, installed: &Installed) -> BTreeMap<String, String> {
    let name = &meta.name;
    let home = std::env::var("HOME").unwrap_or_else(|_| "/root".to_owned());
    let user = Path::new(&home).join("snap").join(name);
    let (user_data, user_common) = (user.join(&installed.current), user.join("common"));
    for directory in [&user_data, &user_common] {
        // A read-only home only matters to apps that use it.
        drop(std::fs::create_dir_all(directory));
    }
    let text = |path: &Path| path.display().to_string();
    let own_home = if meta.confinement == "classic" { home.clone() } else { text(&user_data) };
    let mut variables: BTreeMap<String, String> = [
        ("SNAP", text(&place(name, &installed.current))),
        ("SNAP_NAME", name.clone()),
        ("SNAP_INSTANCE_NAME", name.clone()),
        ("SNAP_REVISION", installed.current.clone()),
        ("SNAP_VERSION", meta.version.clone()),
        ("SNAP_ARCH", architecture().to_owned()),
        ("SNAP_DATA", text(&activate::data(name, &installed.current))),
        ("SNAP_COMMON", text(&activate::data(name, "common"))),
        ("SNAP_USER_DATA", text(&user_data)),
        ("SNAP_USER_COMMON", text(&user_common)),
        ("SNAP_REAL_HOME", home),
        ("HOME", own_home),
        ("TMPDIR", "/tmp".to_owned()),
        ("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned()),
    ]
    .map(|(key, value)| (key.to_owned(), value))
    .into();
    for (key, value) in meta.environment.iter().chain(&app.environment) {
        let value = words::substitute(value, &variables, true);
        variables.insert(key.clone(), value);
    }
    variables
}

fn confine(snap: &str, installed: &Installed) -> Done {
    if !nix::unistd::geteuid().is_root() {
        // The real one uses a set-uid helper for this. Apps run by other users see what those users see.
        return Ok(());
    }
    unshare(CloneFlags::CLONE_NEWNS)
        .map_err(|reason| error(format!("cannot create a mount namespace: {reason}")))?;
    mounts::cut_from_host(true)?;
    let private = PathBuf::from(format!("/tmp/snap-private-tmp/snap.{snap}/tmp"));
    std::fs::create_dir_all(&private)
        .and_then(|()| std::fs::set_permissions("/tmp/snap-private-tmp", PermissionsExt::from_mode(0o700)))
        .and_then(|()| std::fs::set_permissions(&private, PermissionsExt::from_mode(0o1777)))
        .map_err(|reason| error(format!("cannot create {}: {reason}", private.display())))?;
    mounts::bind(&private, Path::new("/tmp"))?;
    if !installed.is_connected("removable-media") {
        for hidden in ["/media", "/mnt"] {
            mounts::filesystem("tmpfs", Path::new(hidden), MsFlags::MS_RDONLY, "size=4k,mode=755")?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_found_in_the_snap_and_its_variables_are_expanded() {
        let app = App { command: "bin/a $SNAP_DATA/x \"two ${SNAP_NAME}s\"".into(), ..App::default() };
        let variables = [("SNAP_DATA", "/var/snap/t/1"), ("SNAP_NAME", "t")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()));
        let words = command_words(&app, Path::new("/snap/t/1"), &variables.into()).unwrap();
        assert_eq!(words, vec!["/snap/t/1/bin/a", "/var/snap/t/1/x", "two ts"]);
    }
}
