//! Connections, options and holds. Invariant: settings are only stored and shown; nothing refreshes
//! automatically.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::arguments::Arguments;
use super::failure::task;
use super::state::{Store, not_installed};
use super::{Done, error, timer};
use crate::standin::output;

/// `snap connect SNAP:PLUG`.
pub fn connect(store: &Store, arguments: &Arguments) -> Done {
    let word = arguments.snap()?;
    let (snap, plug) = word
        .split_once(':')
        .ok_or_else(|| error(format!("invalid value: \"{word}\" (want snap:name or :name)")))?;
    store.change(&format!("Connect {word}"), |state| {
        let plugs = state.meta(snap).map_err(|_| not_installed(snap))?.all_plugs();
        if !plugs.contains(plug) {
            return Err(error(format!("snap \"{snap}\" has no plug named \"{plug}\"")));
        }
        state.snap_mut(snap)?.connected.insert(plug.to_owned());
        Ok(())
    })
}

/// `snap connections SNAP…`.
pub fn connections(store: &Store, arguments: &Arguments) -> Done {
    let state = store.read();
    let mut rows = vec![["Interface", "Plug", "Slot", "Notes"].map(str::to_owned)];
    for name in &arguments.words {
        let snap = state.snap(name)?;
        // snapd shows no connections of a disabled snap.
        for plug in state.meta(name)?.all_plugs().into_iter().filter(|_| !snap.disabled) {
            let slot = if snap.is_connected(&plug) { format!(":{plug}") } else { "-".to_owned() };
            let notes = if snap.connected.contains(&plug) { "manual" } else { "-" };
            rows.push([plug.clone(), format!("{name}:{plug}"), slot, notes.to_owned()]);
        }
    }
    super::query::table(&rows);
    Ok(())
}

fn check_system(name: &str) -> Done {
    if matches!(name, "system" | "core") {
        return Ok(());
    }
    Err(error(format!("snap \"{name}\" has no configuration")))
}

/// `snap set system KEY=VALUE… KEY!…`.
pub fn set(store: &Store, arguments: &Arguments) -> Done {
    let name = arguments.snap()?;
    check_system(name)?;
    store.change(&format!("Change configuration of \"{name}\" snap"), |state| {
        for option in &arguments.words[1..] {
            if let Some(key) = option.strip_suffix('!') {
                state.system.remove(key);
                continue;
            }
            let invalid = || error(format!("invalid configuration: \"{option}\" (want key=value)"));
            let (key, value) = option.split_once('=').ok_or_else(invalid)?;
            check_option(key, value, &state.stores).map_err(|reason| {
                task("Run configure hook of \"core\" snap", format!("run hook \"configure\": {reason}"))
            })?;
            state.system.insert(key.to_owned(), value.to_owned());
        }
        Ok(())
    })
}

fn check_option(key: &str, value: &str, stores: &BTreeSet<String>) -> Result<(), String> {
    match key {
        "proxy.store" if !stores.contains(value) => {
            Err(format!("cannot set proxy.store to \"{value}\" without a matching store assertion"))
        }
        "refresh.timer" => timer::check(value),
        "refresh.retain" if !value.parse::<u32>().is_ok_and(|count| (2..=20).contains(&count)) => {
            Err(format!("retain must be a number between 2 and 20, not \"{value}\""))
        }
        "proxy.http" | "proxy.https" | "proxy.no-proxy" | "proxy.store" | "refresh.retain" => Ok(()),
        other => Err(format!("cannot set \"core.{other}\": unsupported system option")),
    }
}

/// `snap get system KEY`, and `snap get -d system`.
pub fn get(store: &Store, arguments: &Arguments) -> Done {
    check_system(arguments.snap()?)?;
    let system = store.read().system;
    if arguments.document {
        output::line(&format!("{:#}", document(&system)));
        return Ok(());
    }
    for key in &arguments.words[1..] {
        let missing = || error(format!("snap \"core\" has no \"{key}\" configuration option"));
        output::line(system.get(key).ok_or_else(missing)?);
    }
    Ok(())
}

/// `proxy.http` as `{"proxy": {"http": …}}`. Values that are valid JSON, such as numbers, are not treated as
/// text. snapd's own `seed` entry is always included.
fn document(options: &BTreeMap<String, String>) -> Value {
    let mut document = Map::from_iter([("seed".to_owned(), serde_json::json!({"loaded": true}))]);
    for (key, text) in options {
        let (group, name) = key.split_once('.').unwrap_or((key, ""));
        let value = serde_json::from_str(text).unwrap_or_else(|_| Value::String(text.clone()));
        if let Value::Object(group) = document.entry(group).or_insert_with(|| Value::Object(Map::new())) {
            group.insert(name.to_owned(), value);
        }
    }
    Value::Object(document)
}

/// Whether a snapd of this version supports `--hold`, which was added in 2.58.
fn can_hold(version: &str) -> bool {
    let mut numbers = version.split(['.', '-', '+', '~']).map(|part| part.parse::<u32>().unwrap_or_default());
    (numbers.next(), numbers.next()) >= (Some(2), Some(58))
}

/// `snap refresh --hold NAME…` and `--unhold NAME…`.
pub fn hold(store: &Store, arguments: &Arguments) -> Done {
    if !can_hold(&super::query::version()) {
        return Err(error(format!("unknown flag `{}'", if arguments.hold { "hold" } else { "unhold" })));
    }
    for name in &arguments.words {
        store.change("Hold refreshes", |state| {
            state.snap_mut(name)?.held = arguments.hold;
            Ok(())
        })?;
        output::line(&if arguments.hold {
            format!("General refreshes of \"{name}\" held indefinitely")
        } else {
            format!("Removed general refresh hold of \"{name}\"")
        });
    }
    Ok(())
}

/// `snap ack FILE`: snapd accepts only what its store has signed. This store has no key: it is enough that the
/// assertion names it as its authority.
pub fn acknowledge(store: &Store, arguments: &Arguments) -> Done {
    let file = arguments.snap()?;
    let text = std::fs::read_to_string(file)
        .map_err(|_| error(format!("cannot assert: open {file}: no such file or directory")))?;
    if text.contains("\n\n") && text.starts_with("type: ") {
        if !text.lines().any(|line| line == "authority-id: juju-sim") {
            return Err(error("cannot assert: assert failed: the store has not signed it"));
        }
        let named = text.lines().filter_map(|line| line.strip_prefix("store: ")).map(str::to_owned);
        return store.change("Acknowledge assertions", |state| {
            state.stores.extend(named);
            Ok(())
        });
    }
    Err(error("cannot assert: cannot decode request body into assertions: unexpected EOF"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_options_are_checked_as_snapd_does() {
        let check = |key, value| check_option(key, value, &BTreeSet::from(["ours".to_owned()]));
        assert_eq!(check("refresh.timer", "4:00-7:00"), Ok(()));
        assert_eq!(check("proxy.http", "http://10.0.0.1:3128"), Ok(()));
        assert_eq!(check("proxy.store", "ours"), Ok(()));
        assert!(check("proxy.store", "theirs").is_err());
        assert!(check("refresh.timer", "never").is_err());
        assert!(check("refresh.retain", "1").is_err());
        assert!(check("no.such", "1").is_err());
    }

    #[test]
    fn options_are_shown_as_a_document_of_groups() {
        let options = [("proxy.http", "http://a"), ("proxy.no-proxy", "b"), ("refresh.retain", "3")];
        let options = options.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let shown =
            r#"{"proxy":{"http":"http://a","no-proxy":"b"},"refresh":{"retain":3},"seed":{"loaded":true}}"#;
        assert_eq!(document(&options).to_string(), shown);
    }
}
