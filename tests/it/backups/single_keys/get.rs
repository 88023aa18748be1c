//! A property test: after a generated history, `etcd-backupctl get` returns what etcd returns for every key and
//! revision. `PROPTEST_RNG_SEED` is the seed.

use serde_json::Value;

use super::{UNIT, with_store};
use crate::PRESENT;
use crate::backups::{cluster, put};
use crate::sim::Model;

/// Words for bash. One key is a prefix of another, and one is not UTF-8.
const KEYS: [&str; 3] = ["/a", "/a/b", r"$'/\xff'"];
const GET: &str = "etcd-backupctl get /srv/backups --key";

/// The arguments of a random write for etcdctl.
fn random_write(rng: &mut fastrand::Rng) -> String {
    let key = KEYS[rng.usize(..KEYS.len())];
    match rng.u8(..10) {
        0 => "del --prefix /a".to_owned(),
        1 | 2 => format!("del {key}"),
        3 => format!("put {key} ''"),
        4 => format!(r"txn < <(printf '\nput /a {}\ndel /a/b\n\n\n')", rng.u32(..)),
        _ => {
            let bytes: String = (0..rng.usize(1..200)).map(|_| format!(r"\x{:02x}", rng.u8(..))).collect();
            let end = if rng.bool() { r"\n" } else { "" };
            format!("put {key} < <(printf '{bytes}{end}')")
        }
    }
}

/// Returns whether the key existed.
fn assert_same_value(model: &Model, key: &str, revision: u64) -> bool {
    let response = model.etcdctl(UNIT, &format!("get {key} --rev {revision} -w json"));
    let pair = &serde_json::from_str::<Value>(&response).unwrap()["kvs"][0];
    let code = if pair.is_null() { 3 } else { 0 };
    let expected = format!("{} {code}\n", pair["value"].as_str().unwrap_or_default());
    let get = format!("{GET} {key} --revision {revision} 2>/dev/null | base64 -w0; echo '' $PIPESTATUS");
    assert_eq!(model.shell(UNIT, &get), expected, "{key} at revision {revision}");
    !pair.is_null()
}

#[test]
fn get_returns_what_etcd_returns() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut rng = fastrand::Rng::with_seed(seed);
    let model = with_store(cluster(PRESENT, 1, &[]));
    let first: u64 = put(&model, "/a first").parse().unwrap();
    for _ in 0..3 {
        for _ in 0..10 {
            model.etcdctl(UNIT, &random_write(&mut rng));
        }
        // Whatever the seed, a full backup has the history of a deleted key.
        model.etcdctl(UNIT, "del /a");
        model.run_action(UNIT, &["create-backup"]);
    }
    let last: u64 = put(&model, r"/a $'\e]0;title\a'").parse().unwrap();
    model.await_backups(UNIT, &format!("to {last},"));

    let existed = KEYS.map(|key| Vec::from_iter((first..=last).map(|at| assert_same_value(&model, key, at))));
    assert!(existed[0].windows(2).any(|pair| pair == [false, true]), "no key was recreated");

    let in_terminal = "python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])'";
    let shown = model.shell(UNIT, &format!("{in_terminal} {GET} /a </dev/null"));
    assert!(shown.contains(r"\u{1b}]0;title\u{7}") && shown.contains("redirect the output"), "{shown:?}");
}
