//! The charm's own parsers, each as a function of bytes that must return whatever they are. `make fuzz` searches for
//! inputs that make one panic, hang or use much memory. The test here runs those in `fuzz/seeds`, where findings go too.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a panic is a finding")]

use std::fs;

use etcd_charm_backups::format::codec::Keys;
use etcd_charm_backups::format::names::{Drill, Full, Origin, Point, Segment, TimelineId};
use etcd_charm_backups::format::segment;
use etcd_charm_backups::snapshot::restoring::archive;
use etcd_charm_backups::time::Timestamp;
use etcd_charm_backups::undo::fields;
use etcd_charm_ports::etcd::{self, Change, Revision, Survey};
use etcd_charm_rules::options::{Calendar, Options, moment, typed};

/// One of them.
pub type Parser = fn(&[u8]);

/// Each by the name of its folder of seeds.
pub const PARSERS: [(&str, Parser); 7] = [
    ("archive", archive),
    ("database", database),
    ("fields", fields),
    ("names", names),
    ("segment", segment),
    ("text", text),
    ("wal", wal),
];

fn archive(bytes: &[u8]) {
    let (file, folder) = (tempfile::NamedTempFile::new().unwrap(), tempfile::tempdir().unwrap());
    fs::write(&file, bytes).unwrap();
    drop(archive::extract(file.path(), folder.path(), 1 << 20, true));
}

/// What is rebuilt from a sound database is sound too.
fn database(bytes: &[u8]) {
    let home = tempfile::tempdir().unwrap();
    let (base, new) = (home.path().join("base"), home.path().join("new"));
    fs::write(&base, bytes).unwrap();
    drop((
        etcd::count_keys(&base),
        etcd::roster(&base),
        etcd::consistent_index(&base),
        etcd::is_root(&base, "root"),
    ));
    let (is_sound, Ok(contents)) = (matches!(etcd::verify(&base), Ok(None)), etcd::describe(&base)) else {
        return;
    };
    let change = Change { key: b"a".to_vec(), value: Some(Vec::new()), lease: 1, lease_ttl_s: 0 };
    let Some(number) = contents.revision.checked_add(1) else { return };
    let revision = Revision { number, changes: vec![change], ..Revision::default() };
    let rebuilt = Survey::of(&base, number, |_| true).and_then(|mut survey| {
        survey.add(&revision);
        let mut rebuilt = survey.write(&new)?;
        rebuilt.add(revision)?;
        rebuilt.finish()
    });
    if is_sound && rebuilt.is_ok() {
        assert_eq!((etcd::verify(&new).unwrap(), etcd::describe(&new).unwrap().revision), (None, number));
    }
}

/// The two halves are values of one key. Their difference is one short line, whichever comes first.
fn fields(bytes: &[u8]) {
    let (one, other) = bytes.split_at(bytes.len() / 2);
    let line = fields::describe(b"key", one, other);
    assert_eq!(line.is_some(), fields::describe(b"key", other, one).is_some());
    assert!(line.is_none_or(|line| line.len() < 2000 && !line.contains(char::is_control)));
}

fn names(bytes: &[u8]) {
    let (name, timeline) = (&*String::from_utf8_lossy(bytes), TimelineId::parse("c-1").unwrap());
    let _ = (TimelineId::parse(name), Point::parse(name), Origin::parse(name), Drill::parse(name));
    let _ = (Full::of_object(timeline, name, 1), Segment::parse(timeline, name));
}

/// The first byte says how many revisions its name promises, and the rest is its content before it is packed.
fn segment(bytes: &[u8]) {
    let Some((count, content)) = bytes.split_first() else { return };
    let [first, last] = [1, i64::from(*count)].map(|revision| Point { revision, at: Timestamp::ZERO });
    let timeline = TimelineId::parse("c-1").unwrap();
    let name = Segment { timeline, first, last, sums: None, is_encrypted: false, is_damaged: false };
    drop(segment::read(&zstd::encode_all(content, 1).unwrap()[..], &name, &Keys::default()));
    drop(segment::read(content, &Segment { is_encrypted: count % 2 == 0, ..name }, &Keys::default()));
}

/// A value as people type it, after `OPTION=` if it is for one.
fn text(bytes: &[u8]) {
    let text = &*String::from_utf8_lossy(bytes);
    let (option, value) = text.split_once('=').unwrap_or(("", text));
    drop(Options::parse(&serde_json::Map::from_iter([(option.to_owned(), value.into())])));
    let _ = (typed::whole_number(value), typed::duration(value), moment::parse(value, 1_800_000_000_000));
    if let Some(calendar) = Calendar::parse(value) {
        assert!(calendar.next(1_800_000_000).is_none_or(|next_s| next_s > 1_800_000_000));
        calendar.window_s(1_800_000_000);
    }
}

fn wal(bytes: &[u8]) {
    let home = tempfile::tempdir().unwrap();
    let log = home.path();
    fs::write(log.join("0000000000000000-0000000000000000.wal"), bytes).unwrap();
    fs::write(log.join("db"), include_bytes!("../fuzz/seeds/database/small")).unwrap();
    drop((etcd::identity(log), etcd::log_end(log), etcd::raft_snapshot(log), etcd::agreed_version(log, log)));
    drop((etcd::old_records(log, log), etcd::has_v2_keys(log, log)));
    drop((etcd::cut_torn_end(log), etcd::commit_all(log, &log.join("db"))));
}

#[test]
fn every_seed_and_every_finding_is_handled() {
    for (name, parser) in PARSERS {
        let seeds = fs::read_dir(format!("{}/fuzz/seeds/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        assert!(seeds.map(|seed| parser(&fs::read(seed.unwrap().path()).unwrap())).count() > 0, "{name}");
    }
}
