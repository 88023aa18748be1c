//! Snapshots that must not be restored, and the exact answer to each. The unit keeps serving, and nothing is
//! left behind.

use std::fs;

use crate::sim::Model;

/// What is attached as `snapshot`, in words and as a file of [`MAKE`], and the failure of `restore`; `…`
/// stands for what differs between machines.
const ARCHIVES: &[(&str, &str, &str)] = &[
    (
        "an empty file",
        "empty.gz",
        "no snapshot is attached, or the file is empty: run juju attach-resource etcd snapshot=FILE.gz, then run restore again…",
    ),
    (
        "a text file",
        "no-snapshot.gz",
        "the snapshot resource contains no etcd database; accepted: an etcd snapshot or data directory, either as it is or in a gzip, tar or zip archive",
    ),
    (
        "a format that is not read, such as xz, zstd, bzip2, 7z, age, GnuPG or base64",
        "xz.gz",
        "the snapshot resource is compressed with xz, which restore cannot read: unpack it (xz -dc <FILE >FILE.gz), and attach the result under a name that ends in .gz",
    ),
    (
        "half of an archive",
        "half.tar.gz",
        "the archive is damaged: …; copy it again and compare its SHA-256 with the original's",
    ),
    (
        "an archive with a wrong gzip checksum",
        "crc.tar.gz",
        "the archive is damaged: corrupt gzip stream does not have a matching checksum; copy it again and compare its SHA-256 with the original's",
    ),
    (
        "a truncated database",
        "cut.db.gz",
        "the database is damaged: it is truncated to 8192 of … bytes; the copy is incomplete, or was made while etcd was writing to the database: copy it again, or use another snapshot",
    ),
    (
        "a copy of a member's database file",
        "copy.tar.gz",
        "the database has no digest at its end: it was copied from a member's disk instead of saved as a snapshot; to restore it anyway, run restore with skip-hash-check=true",
    ),
    (
        "a database with a changed byte",
        "flipped.tar.gz",
        "the database does not match its digest: it is damaged, or was changed by a tool such as etcdutl hashkv, so use another snapshot if you have one; to restore it anyway, run restore with skip-hash-check=true",
    ),
    (
        "a database whose list of free pages is damaged",
        "freelist.db.gz",
        "etcd's own tool rejected the snapshot; nothing was changed: …",
    ),
    (
        "an archive without a database",
        "none.tar.gz",
        "the archive contains no etcd database, only files such as readme.txt, db (a link), null (a special file); accepted: an etcd snapshot or data directory, either as it is or in a gzip, tar or zip archive",
    ),
    (
        "an archive with two different ones",
        "two.tar.gz",
        "the archive contains more than one backup (a.db, b.db); attach only the one that you want",
    ),
    (
        "a database that unpacks to 4 TiB",
        "bomb.tar.gz",
        "the database in the archive is larger than the … MiB for which this unit has space; free some disk space and run restore again",
    ),
    (
        "a backup of v2 keys",
        "v2.tar.gz",
        "the archive contains a backup of v2 keys, but this etcd does not serve the v2 API: set enable_v2=true, wait until the unit is active, then run restore again; if the archive is a data directory and you need only its v3 keys, attach just its member/snap/db file",
    ),
];

/// Creates the files from a valid archive, in its directory.
const MAKE: &str = r#"
import gzip, hashlib, io, lzma, struct, tarfile
whole = open("good.tar.gz", "rb").read()
with tarfile.open("good.tar.gz") as tar:
    good = tar.extractfile([m for m in tar.getmembers() if m.isfile()][0]).read()
def write(name, data): open(name, "wb").write(data)
def tar(name, *entries):
    with tarfile.open(name, "w:gz") as out:
        for path, data, kind in entries:
            info = tarfile.TarInfo(path)
            info.type, info.size, info.linkname = kind, len(data), "" if kind == tarfile.REGTYPE else "other"
            out.addfile(info, io.BytesIO(data))
file = tarfile.REGTYPE
write("empty.gz", b"")
write("no-snapshot.gz", b"no snapshot\n" * 9)
write("half.tar.gz", whole[: len(whole) // 2])
write("crc.tar.gz", whole[:-8] + bytes(4) + whole[-4:])
write("xz.gz", lzma.compress(good))
write("cut.db.gz", good[:8192])
flipped = bytearray(good)
flipped[1000] ^= 1
tar("flipped.tar.gz", ("db", bytes(flipped), file))
pages = bytearray(good[:-32])
for meta in (16, 16 + struct.unpack_from("=I", pages, 24)[0]):
    (root,) = struct.unpack_from("=Q", pages, meta + 16)
    struct.pack_into("=Q", pages, meta + 32, root)
    fnv = 0xCBF29CE484222325
    for byte in pages[meta : meta + 56]:
        fnv = (fnv ^ byte) * 0x100000001B3 % 2**64
    struct.pack_into("=Q", pages, meta + 56, fnv)
write("freelist.db.gz", pages + hashlib.sha256(pages).digest())
tar("copy.tar.gz", ("member/snap/db", good[:-32], file))
tar("none.tar.gz", ("readme.txt", b"text", file), ("db", b"", tarfile.SYMTYPE), ("null", b"", tarfile.CHRTYPE))
tar("two.tar.gz", ("a.db", good, file), ("b.db", good[:-32], file))
tar("v2.tar.gz", ("member/snap/0.snap", b"x", file), ("member/wal/0.wal", b"x", file))
info = tarfile.TarInfo("db")
info.size = 4 << 40
write("bomb.tar.gz", gzip.compress(info.tobuf() + good))
"#;

/// Attaches each of them to the only unit of a healthy cluster.
pub fn are_refused(model: &Model) {
    let home = tempfile::tempdir().unwrap();
    let path = |name: &str| home.path().join(name).display().to_string();
    let results = model.run_action("etcd/0", &["snapshot", "target=/root"]);
    let made = results["snapshot"]["path"].as_str().unwrap();
    model.run(&["scp", &format!("etcd/0:{made}"), &path("good.tar.gz")]);
    let mut python = std::process::Command::new("python3");
    assert!(python.args(["-c", MAKE]).current_dir(home.path()).status().unwrap().success());
    let files = || {
        model
            .shell("etcd/0", "find /var/snap/etcd /home/ubuntu ! -path '*/member/*' -printf '%p %s\n' | sort")
    };
    model.settle(1);
    let before = files();
    for (words, name, answer) in ARCHIVES {
        assert!(fs::exists(path(name)).unwrap());
        model.attach(&format!("snapshot={}", path(name))).settle(1);
        for check in ["check=true", "check=false"] {
            let (results, failure) = model.action("etcd/0", &["restore", check]);
            let said = failure.unwrap_or_else(|| panic!("{words} has passed with {check}: {results}"));
            assert!(line_matches(answer, &said), "{words}, {check}: {said}");
        }
    }
    model.attach(&format!("snapshot={}", path("good.tar.gz"))).settle(1);
    model.run_action("etcd/0", &["restore", "check=true"]);
    let said =
        model.failing_action("etcd/0", &["restore", "check=true", "skip-backup=false", "target=/none"]);
    assert!(said.starts_with("target: /none is not a directory"), "{said}");
    assert_eq!(files(), before, "a refused restore left something behind");
}

/// Whether `actual` matches `expected`, where `…` stands for anything.
fn line_matches(expected: &str, actual: &str) -> bool {
    let Some((before, after)) = expected.split_once('…') else { return expected == actual };
    let Some(rest) = actual.strip_prefix(before) else { return false };
    let starts = rest.char_indices().map(|(at, _)| at).chain([rest.len()]);
    starts.into_iter().any(|at| line_matches(after, &rest[at..]))
}

#[test]
fn a_line_may_leave_parts_open() {
    assert!(line_matches("etcd/0* active … Healthy …", "etcd/0* active 10.0.0.1 Healthy with 3"));
    assert!(line_matches("a…", "a") && line_matches("…", ""));
    assert!(!line_matches("a…c", "ab") && !line_matches("", "x"));
}
