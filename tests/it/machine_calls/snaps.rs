//! `snap`. Both machines use juju-sim's store; on the booted one it stands in front of snapd.

use std::path::Path;
use std::process::Command;

use super::machines::Machines;
use super::table::{Call, Group, Reads, State, Table};

mod full {
    use super::*;

    #[test]
    fn snaps_are_the_same_on_light_and_on_booted_machines() {
        let store = tempfile::tempdir().unwrap();
        for (channel, version, number) in
            [("1.0/stable", "1.0.4", 11), ("1.1/stable", "1.1.2", 12), ("1.1/edge", "1.2", 13)]
        {
            release(store.path(), channel, version, number);
        }
        let machines = Machines::new(store.path().to_owned());
        // An old snapd supports fewer options, so both machines get the same version.
        let [_, version] = machines.on_both("snap version | sed -n 's/^snapd  *//p'");
        machines.on_both(&format!(
            "[ -S /run/snapd.socket ] || printf '%s' '{}' > /var/lib/snapd/version",
            version.trim()
        ));
        machines.compare(&TABLE);
    }
}

/// Publishes a release of the snap `probe` in a store. Like etcd's, its service exits at once if it has no
/// configuration. While there is a file `slow`, it does not stop.
fn release(store: &Path, channel: &str, version: &str, number: u32) {
    let content = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        let path = content.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    };
    let apps = "apps:\n  serve: {command: bin/serve, daemon: simple, restart-condition: always, stop-timeout: 90s, plugs: [network, removable-media]}\n";
    write(
        "meta/snap.yaml",
        &format!(
            "name: probe\nversion: '{version}'\nsummary: s\ndescription: d\nconfinement: strict\n{apps}"
        ),
    );
    write(
        "bin/serve",
        r#"#!/bin/sh
[ -e "$SNAP_COMMON/conf" ] || exit 0
sleep 1000 &
# A child that outlives this shell would keep the service stopping for 90 s.
trap 'while [ -e "$SNAP_COMMON/slow" ]; do sleep 0.1; done; kill -KILL $!; wait; exit 0' TERM
touch "$SNAP_COMMON/up"
while wait; do sleep 1000 & done
"#,
    );
    let file = store.join("probe").join(format!("{channel}.snap"));
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    let mut pack = Command::new("mksquashfs");
    let packed =
        pack.arg(content.path()).arg(&file).args(["-quiet", "-noappend", "-no-xattrs"]).output().unwrap();
    assert!(packed.status.success(), "{}", String::from_utf8_lossy(&packed.stderr));
    std::fs::write(file.with_extension("revision"), number.to_string()).unwrap();
}

pub const TABLE: Table = Table {
    words: WORDS,
    reload: "",
    groups: &[
        Group { states: ONE, calls: &[QUESTIONS, REFUSED, CHANGES, MOVES] },
        Group { states: OTHERS, calls: &[QUESTIONS, MOVES] },
        Group { states: REFRESHING, calls: &[MEANWHILE] },
        Group { states: UPGRADED, calls: &[REMOVE_REVISION] },
        Group { states: HALF_WAY, calls: &[REPAIR] },
        Group { states: OPTIONS, calls: &[SETTINGS] },
    ],
    clear: "",
};

/// `fresh STATE` skips the rest if the machine is still in that state; a call that has changed something
/// reports that with `changed`. `refreshing` stops a refresh half-way, until `released`.
const WORDS: &str = r#"
S=/run/juju-sim/store/probe
printf 'type: store\nauthority-id: a\nstore: a\n\nAXNpZw==\n' > /root/statement
fresh() {
    [ "$(cat /tmp/state 2>/dev/null)" != "$1" ] || exit 0
    released
    for try in $(seq 120); do [ "$(systemctl is-active snap.probe.serve)" = deactivating ] || break; sleep 1; done
    [ ! -e /snap/probe ] || snap remove --purge probe
    [ ! -e /snap/probe/current ]
    rm -f /tmp/state
    made=$1
    trap '[ $? != 0 ] || echo "$made" > /tmp/state' EXIT
}
serving() {
    touch /var/snap/probe/common/conf
    # systemd reports it as active long before snapd has set up its sandbox. That can fail if the last one was removed just before.
    for try in 1 2 3; do
        systemctl stop snap.probe.serve; systemctl reset-failed snap.probe.serve 2> /dev/null || true
        systemctl start snap.probe.serve
        for look in $(seq 50); do [ ! -e /var/snap/probe/common/up ] || return 0; sleep 0.1; done
    done
    journalctl -u snap.probe.serve -n 9 -o cat
    return 1
}
refreshing() {
    touch /var/snap/probe/common/slow
    rm -f /tmp/refreshed
    (snap refresh probe --channel=1.1/stable; touch /tmp/refreshed) > /dev/null 2>&1 &
    for try in $(seq 200); do [ "$(systemctl is-active snap.probe.serve)" != deactivating ] || return 0; sleep 0.05; done
    return 1
}
released() {
    [ -e /var/snap/probe/common/slow ] || return 0
    rm /var/snap/probe/common/slow
    for try in $(seq 300); do [ ! -e /tmp/refreshed ] || return 0; sleep 0.1; done
    return 1
}
data() { echo $1 > /var/snap/probe/current/data; }
changed() {
    rm -f /tmp/state
    snap list --all probe 2>&1 | tr -s ' '
    readlink /snap/probe/current
    [ ! -d /var/snap/probe ] || echo "data: $(cat /var/snap/probe/current/data)"
    properties=LoadState,UnitFileState
    # Without its configuration it keeps exiting, and its state depends on the moment.
    [ ! -e /var/snap/probe/common/conf ] || properties=$properties,ActiveState,SubState
    for try in $(seq 30); do [ "$(systemctl is-active snap.probe.serve)" = activating ] || break; sleep 0.1; done
    systemctl show -p $properties snap.probe.serve.service
    snap connections probe 2>&1 | tr -s ' ' | grep removable
}
working() { snap changes probe 2>/dev/null | awk 'NR > 1 { print $2 }' | sort -u | grep -v -E 'Done|Error'; }
kept() { [ -e /snap/probe/current ] && readlink /snap/probe/current; working; }
settings() {
    rm -f /tmp/state
    snap get -d system 2>/dev/null | python3 -c 'import json, sys
try: told = json.load(sys.stdin)
except ValueError: told = {}
print(*(f"{group}.{name}={value!r}" for group in ("proxy", "refresh") for name, value in sorted(told.get(group, {}).items()) if name in ("http", "https", "no-proxy", "timer", "retain")), sep="\n")'
}
"#;

/// Calls that change nothing.
const QUESTIONS: &[Call] = &[
    Call { words: &["snap", "list", "probe"], reads: Reads::Wrapped, effect: "kept" },
    Call { words: &["snap", "info", "probe"], reads: Reads::Below("channels:"), effect: "kept" },
    Call { words: &["snap", "changes", "probe"], reads: Reads::Code, effect: "kept" },
    Call {
        words: &["snap", "version"],
        reads: Reads::Code,
        effect: "snap version | grep -c '^snapd  *[0-9]'",
    },
];

/// Calls that are rejected in every state.
const REFUSED: &[Call] = &[
    Call {
        words: &["snap", "install", "probe", "--channel=9.9/stable"],
        reads: Reads::Refusal,
        effect: "kept",
    },
    Call {
        words: &["snap", "install", "--dangerous", "/root/none.snap"],
        reads: Reads::Refusal,
        effect: "kept",
    },
    Call { words: &["snap", "install", "--dangerous", "/etc/hostname"], reads: Reads::Code, effect: "kept" },
    Call {
        words: &["snap", "refresh", "probe", "--channel=9.9/stable"],
        reads: Reads::Refusal,
        effect: "kept",
    },
    Call { words: &["snap", "refresh", "--hold", "probe"], reads: Reads::Refusal, effect: "changed" },
];

/// Calls that change something: the state is created again for the next one.
const CHANGES: &[Call] = &[
    Call {
        words: &["snap", "install", "probe", "--channel=1.0/stable"],
        reads: Reads::Refusal,
        effect: "changed",
    },
    Call {
        words: &["snap", "install", "--dangerous", "/run/juju-sim/store/probe/1.1/stable.snap"],
        reads: Reads::Refusal,
        effect: "changed",
    },
    Call {
        words: &["snap", "switch", "probe", "--channel=1.1/edge"],
        reads: Reads::Refusal,
        effect: "changed",
    },
    Call { words: &["snap", "connect", "probe:removable-media"], reads: Reads::Refusal, effect: "changed" },
    Call { words: &["snap", "remove", "probe"], reads: Reads::Refusal, effect: "changed" },
    Call { words: &["snap", "remove", "--purge", "probe"], reads: Reads::Refusal, effect: "changed" },
];

/// Changes whose result depends on whether there are several revisions.
const MOVES: &[Call] = &[
    Call {
        words: &["snap", "refresh", "probe", "--channel=1.1/stable"],
        reads: Reads::Refusal,
        effect: "changed",
    },
    Call { words: &["snap", "revert", "probe"], reads: Reads::Refusal, effect: "changed" },
];

/// States with at most one revision.
const ONE: &[State] = &[
    State { name: "absent", files: "", brought: "fresh absent" },
    State {
        name: "from the store, serving",
        files: "",
        brought: "fresh serving; snap install probe --channel=1.0/stable; serving; data one",
    },
    State {
        name: "from a file",
        files: "",
        brought: "fresh file; snap install --dangerous $S/1.0/stable.snap; serving; data one",
    },
];

/// An installed snap that does not serve, or has another revision beside it.
const OTHERS: &[State] = &[
    State {
        name: "stopped and disabled",
        files: "",
        brought: "fresh stopped; snap install probe --channel=1.0/stable; data one; systemctl disable --now snap.probe.serve",
    },
    State {
        name: "with an older revision",
        files: "",
        brought: "fresh moved; snap install probe --channel=1.0/stable; serving; data one; snap refresh probe --channel=1.1/stable; data two",
    },
    State {
        name: "reverted",
        files: "",
        brought: "fresh back; snap install probe --channel=1.0/stable; serving; data one; snap refresh probe --channel=1.1/stable; data two; snap revert probe",
    },
    State {
        name: "without its older revision",
        files: "",
        brought: "fresh single; snap install probe --channel=1.0/stable; serving; data one; snap refresh probe --channel=1.1/stable; data two; snap remove probe --revision=11",
    },
    State {
        name: "with refreshes held, if snapd supports that",
        files: "",
        brought: "fresh held; snap install probe --channel=1.0/stable; serving; data one; snap refresh --hold probe || true",
    },
    State {
        name: "refreshed though the command was killed",
        files: "",
        brought: "fresh killed; snap install probe --channel=1.0/stable; serving; data one; refreshing; pkill -KILL -x snap; rm /var/snap/probe/common/slow; for try in $(seq 300); do [ \"$(readlink /snap/probe/current)\" != 12 ] || break; sleep 0.1; done; [ \"$(readlink /snap/probe/current)\" = 12 ]; for try in $(seq 300); do [ -n \"$(kept | tail -n +2)\" ] || break; sleep 0.1; done; data two",
    },
    State {
        name: "from a file, over a revision of the store",
        files: "",
        brought: "fresh over; snap install probe --channel=1.0/stable; serving; data one; snap install --dangerous $S/1.1/stable.snap; data two",
    },
    State {
        name: "with the whole snap disabled",
        files: "",
        brought: "fresh disabled; snap install probe --channel=1.0/stable; serving; data one; snap disable probe",
    },
    State {
        name: "in a channel that the store has closed",
        files: "",
        brought: "fresh closed; snap install probe --channel=1.1/edge; serving; data one; snap switch probe --channel=1.1/stable",
    },
];

/// The old service does not stop, so the refresh waits. The next state, which begins with `fresh`, lets it
/// finish if no call has.
const REFRESHING: &[State] = &[State {
    name: "in the middle of a refresh",
    files: "",
    brought: "[ ! -e /tmp/refreshed ] || rm -f /tmp/state; fresh refreshing; snap install probe --channel=1.0/stable; serving; data one; refreshing",
}];

/// Calls that are answered or rejected at once; after the last one the refresh finishes. On the booted
/// machine `current` has snapd's own name for the revision until then, so `kept` would differ.
const MEANWHILE: &[Call] = &[
    Call { words: &["snap", "list", "probe"], reads: Reads::Wrapped, effect: "working" },
    Call { words: &["snap", "info", "probe"], reads: Reads::Below("channels:"), effect: "working" },
    Call { words: &["snap", "changes", "probe"], reads: Reads::Code, effect: "working" },
    Call {
        words: &["snap", "install", "--dangerous", "/run/juju-sim/store/probe/1.1/stable.snap"],
        reads: Reads::Refusal,
        effect: "working",
    },
    Call {
        words: &["snap", "refresh", "probe", "--channel=1.1/edge"],
        reads: Reads::Refusal,
        effect: "working",
    },
    Call {
        words: &["snap", "switch", "probe", "--channel=1.1/edge"],
        reads: Reads::Refusal,
        effect: "working",
    },
    Call { words: &["snap", "connect", "probe:removable-media"], reads: Reads::Refusal, effect: "working" },
    Call { words: &["snap", "revert", "probe"], reads: Reads::Refusal, effect: "working" },
    Call { words: &["snap", "remove", "--purge", "probe"], reads: Reads::Refusal, effect: "working" },
    Call { words: &["snap", "version"], reads: Reads::Code, effect: "released; changed" },
];

/// What is left when a refresh fails while snapd takes the old revision out of use.
const HALF_WAY: &[State] = &[State {
    name: "with no revision in use, though enabled",
    files: "",
    brought: "fresh half; snap install probe --channel=1.0/stable; serving; data one; systemctl stop snap.probe.serve; rm /snap/probe/current /var/snap/probe/current",
}];

const REPAIR: &[Call] = &[
    Call { words: &["snap", "enable", "probe"], reads: Reads::Refusal, effect: "" },
    Call {
        words: &["snap", "disable", "probe"],
        reads: Reads::Refusal,
        effect: "snap enable probe; changed",
    },
];

const UPGRADED: &[State] = &[State {
    name: "upgraded, with the previous revision",
    files: "",
    brought: "fresh upgraded; snap install probe --channel=1.0/stable; serving; data one; snap refresh probe --channel=1.1/stable; data two",
}];

const REMOVE_REVISION: &[Call] = &[Call {
    words: &["snap", "remove", "probe", "--revision=11"],
    reads: Reads::Refusal,
    effect: "changed",
}];

const SETTINGS: &[Call] = &[
    Call { words: &["snap", "get", "-d", "system"], reads: Reads::Code, effect: "settings" },
    Call {
        words: &["snap", "set", "system", "refresh.timer=sun5,23:00-01:00"],
        reads: Reads::Refusal,
        effect: "settings",
    },
    Call {
        words: &["snap", "set", "system", "refresh.timer=never"],
        reads: Reads::Refusal,
        effect: "settings",
    },
    Call { words: &["snap", "set", "system", "refresh.timer!"], reads: Reads::Refusal, effect: "settings" },
    Call {
        words: &[
            "snap",
            "set",
            "system",
            "proxy.http=http://10.0.0.9:3128",
            "proxy.https!",
            "proxy.no-proxy=a,b",
        ],
        reads: Reads::Refusal,
        effect: "settings",
    },
    Call { words: &["snap", "set", "system", "proxy.store=none"], reads: Reads::Refusal, effect: "settings" },
    Call { words: &["snap", "ack", "/root/none"], reads: Reads::Refusal, effect: "" },
    Call { words: &["snap", "ack", "/etc/hostname"], reads: Reads::Code, effect: "" },
    Call { words: &["snap", "ack", "/root/statement"], reads: Reads::Code, effect: "" },
];

const OPTIONS: &[State] = &[
    State {
        name: "nothing set in snapd",
        files: "",
        brought: "snap set system refresh.timer! proxy.http! proxy.https! proxy.no-proxy! refresh.retain!",
    },
    State {
        name: "a timer and proxies set in snapd",
        files: "",
        brought: "snap set system refresh.timer=fri proxy.http=http://10.0.0.1:1 proxy.https=http://10.0.0.1:2 proxy.no-proxy=c refresh.retain=3",
    },
];
