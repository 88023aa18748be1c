//! Where etcd's data is: where the running server has it open, otherwise where its configuration says,
//! otherwise in the usual place, which is the storage once that is mounted.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{self, Identity, LogEnd, MemberId, Minor, OldRecords, OnDisk, Version};
use etcd_charm_ports::host::{directory, disk, files, record};
use etcd_charm_ports::paths;
use etcd_charm_rules::world::{ConfigFile, Data, Deleted, Place, Reading, Room, Volume, World};

/// etcd's database within its data directory.
const DATABASE: &str = "member/snap/db";
/// Its log there.
const LOG: &str = "member/wal";
/// Its raft snapshots there, beside the database.
const SNAPSHOTS: &str = "member/snap";
/// How often to retry a log whose end is still being written, and the pause in between.
const TRIES: usize = 5;
const BETWEEN_TRIES: Duration = Duration::from_millis(50);

/// The place that etcd uses, or will use.
pub(super) fn place(
    config: Option<&ConfigFile>,
    usual: &Data,
    volume: &Volume,
    runs_in: Option<&Place>,
) -> Place {
    let place = runs_in.cloned().or(config.map(|config| named(&config.legible(), paths::DATA)));
    let is_ready = volume.mounted.is_some() && volume.unit.is_some() && *usual == Data::Empty;
    match place {
        Some(place) if !is_same(&place.data, paths::DATA) || place.log.is_some() => place,
        Some(_) | None => Place::whole(if is_ready { paths::STORAGE_DATA } else { paths::DATA }),
    }
}

/// The place that a configuration names. Without a setting it is etcd's default, a directory with the
/// member's name; if that does not exist, the program was given the place in another way.
fn named(on_disk: &OnDisk, home: &str) -> Place {
    let set = |value: &Option<String>| value.clone().filter(|value| !value.trim().is_empty());
    let absolute = |path: String| {
        let path = Path::new(home).join(path.trim()).components().collect::<PathBuf>();
        path.display().to_string()
    };
    let by_name = || {
        let own = format!("{home}/{}.etcd", set(&on_disk.name).unwrap_or_else(|| "default".to_owned()));
        Path::new(&own).join("member").is_dir().then_some(own)
    };
    let data = set(&on_disk.data_dir).map(absolute).or_else(by_name).unwrap_or_else(|| home.to_owned());
    let data = usual_name(data, home);
    let log = set(&on_disk.wal_dir).map(absolute).filter(|log| !is_same(log, &format!("{data}/{LOG}")));
    Place { data, log: log.map(|log| usual_name(log, home)) }
}

/// The place where a server has its database and its log open.
pub(super) fn of_open_files(open: &BTreeSet<PathBuf>) -> Option<Place> {
    let database = open.iter().find_map(|path| path.to_str()?.strip_suffix(DATABASE)?.strip_suffix('/'))?;
    let is_log = |path: &&PathBuf| path.extension().is_some_and(|end| end == "wal");
    let log = open.iter().find(is_log).and_then(|path| path.parent()).map(|log| log.display().to_string());
    // A new member creates its log under a temporary name, and renames it a moment later.
    let log = log.filter(|log| !is_same(log.trim_end_matches(".tmp"), &format!("{database}/{LOG}")));
    let data = usual_name(usual_name(database.to_owned(), paths::DATA), paths::STORAGE_DATA);
    Some(Place { data, log: log.map(|log| usual_name(log, paths::DATA)) })
}

/// What a server lacks on disk, given the files that it has `open` in their places and those that were `deleted`. After
/// a snapshot from another member it keeps the previous database open for a while, beside the new one.
pub(super) fn deleted(open: &BTreeSet<PathBuf>, deleted: &BTreeSet<PathBuf>) -> Option<Deleted> {
    if deleted.iter().any(|path| path.ends_with(DATABASE))
        && !open.iter().any(|path| path.ends_with(DATABASE))
    {
        return Some(Deleted::Database);
    }
    deleted.iter().any(|path| path.extension().is_some_and(|end| end == "wal")).then_some(Deleted::Log)
}

/// What is missing from the data of a running server. It may also have been renamed. etcd does not keep its raft
/// snapshots open, so only this shows that they are gone.
pub(super) fn missing_part(place: &Place, version: &Version) -> Option<Deleted> {
    if let Data::Partial(_) = data(place) {
        return Some(if place.database().exists() { Deleted::Log } else { Deleted::Database });
    }
    if !version.needs_raft_snapshot_files() {
        return None;
    }
    let lacks = etcd::lacks_raft_snapshot(&log(place), &Path::new(&place.data).join(SNAPSHOTS));
    let lacks = lacks.inspect_err(|error| tracing::debug!(%place, %error, "cannot check the raft snapshots"));
    lacks.ok()?.then_some(Deleted::RaftSnapshot)
}

/// `/var/snap/etcd/current` is a link: its target is the same place, and so is everything in it. The target's
/// own name must not be kept, since snapd deletes that directory some refreshes later.
fn usual_name(path: String, usual: &str) -> String {
    if is_same(&path, usual) {
        return usual.to_owned();
    }
    let inside = || {
        let (real, home) = (fs::canonicalize(&path).ok()?, fs::canonicalize(usual).ok()?);
        Some(Path::new(usual).join(real.strip_prefix(home).ok()?).display().to_string())
    };
    inside().unwrap_or(path)
}

fn is_same(one: &str, other: &str) -> bool {
    let real = |path: &str| fs::canonicalize(path).ok();
    one.trim_end_matches('/') == other.trim_end_matches('/')
        || real(one).is_some_and(|one| Some(one) == real(other))
}

/// The member's data there, judged by the files of log and database: etcd creates the empty directories
/// before it has any data.
pub(super) fn data(place: &Place) -> Data {
    let has_log = match files::list(log(place)) {
        Ok(names) => names.iter().any(|name| name.ends_with(".wal")),
        Err(error) => return Data::Unreadable(format!("{}: {error}", log(place).display())),
    };
    let database = place.database();
    let has_database = match database.try_exists() {
        Ok(exists) => exists,
        Err(error) => return Data::Unreadable(format!("{}: {error}", database.display())),
    };
    match (has_log, has_database) {
        (false, false) => Data::Empty,
        (true, true) => Data::Present,
        (true, false) => Data::Partial("the database (member/snap/db)"),
        (false, true) => Data::Partial("the log (member/wal)"),
    }
}

pub(super) fn log(place: &Place) -> PathBuf {
    place.log.as_ref().map_or_else(|| Path::new(&place.data).join(LOG), PathBuf::from)
}

/// The room there and in the usual place. A disk that cannot be inspected counts as another one.
pub(super) fn room(place: &Place) -> Room {
    let is_usual_disk = |path: &Path| disk::is_same(path, paths::DATA).unwrap_or(false);
    let is_log_beside = disk::is_same(&place.data, log(place)).unwrap_or(false);
    Room {
        free: disk::free(&place.data).into(),
        log_free: (!is_log_beside).then(|| disk::free(log(place)).into()),
        usual_free: disk::free(disk::nearest(Path::new(paths::DATA))).into(),
        is_apart: !is_usual_disk(Path::new(&place.data)) || !is_usual_disk(&log(place)),
        log_bytes: directory::size(log(place)).unwrap_or(0),
        database_bytes: fs::metadata(place.database()).map_or(0, |meta| meta.len()),
    }
}

/// The room in the place that etcd's configuration names, for a service that can ask neither Juju nor systemd.
pub fn configured_room() -> Option<Room> {
    let text = record::text(format!("{}/etcd.conf.yml", paths::COMMON)).ok()??;
    Some(room(&named(&ConfigFile::new(text).legible(), paths::DATA)))
}

/// Whose data it is. Anything unreadable proves nothing.
pub(super) fn identity(place: &Place) -> Option<Identity> {
    let found = etcd::identity(&log(place));
    found
        .inspect_err(
            |error| tracing::debug!(%place, %error, "the write-ahead log does not identify its member"),
        )
        .ok()
}

/// The members that the database there has heard of; its server may be running.
pub(super) async fn roster(place: &Place) -> Reading<etcd::Roster> {
    of_log_and_snapshots(place, |_, snapshots| etcd::roster(&snapshots.join("db"))).await
}

/// Where the log there ends. Reading it may take a while.
pub(super) async fn log_end(place: &Place) -> Reading<LogEnd> {
    let directory = log(place);
    in_background(move || etcd::log_end(&directory)).await
}

/// Whether the log there can be read, and has no entry.
pub(super) async fn is_log_blank(place: &Place) -> bool {
    let directory = log(place);
    in_background(move || etcd::is_log_blank(&directory)).await == Reading::Known(true)
}

/// What etcd's old store has left in this member's files; its server may be running.
pub async fn old_records(world: &World) -> Reading<OldRecords> {
    let place = &world.host.disk.place;
    let members: Vec<MemberId> = world.members().unwrap_or_default().iter().map(|member| member.id).collect();
    let database = place.database();
    let read = move |log: &Path, snapshots: &Path| match etcd::removed_member(&database, &members)? {
        Some(member) => Ok(OldRecords::Removed(member)),
        None => etcd::old_records(log, snapshots),
    };
    of_log_and_snapshots(place, read).await
}

/// The version that the cluster has agreed on, according to the member's files there; its server may be
/// running. Reading it may take a while.
pub async fn adopted_version(place: &Place) -> Reading<Option<Minor>> {
    of_log_and_snapshots(place, etcd::agreed_version).await
}

/// Whether etcd's users and roles are on, according to the member's database there; its server may be
/// running.
pub async fn has_users(place: &Place) -> Reading<bool> {
    of_log_and_snapshots(place, |_, snapshots| etcd::has_users(&snapshots.join("db"))).await
}

/// Reads something from the directories of the log and of the raft snapshots.
async fn of_log_and_snapshots<T: Send + 'static>(
    place: &Place,
    read: impl Fn(&Path, &Path) -> std::io::Result<T> + Send + 'static,
) -> Reading<T> {
    let (log, snapshots) = (log(place), Path::new(&place.data).join(SNAPSHOTS));
    in_background(move || {
        for _ in 1..TRIES {
            if let Ok(found) = read(&log, &snapshots) {
                return Ok(found);
            }
            #[expect(clippy::disallowed_methods, reason = "this runs on a thread for blocking work")]
            std::thread::sleep(BETWEEN_TRIES);
        }
        read(&log, &snapshots)
    })
    .await
}

async fn in_background<T: Send + 'static>(
    read: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Reading<T> {
    let read = tokio::task::spawn_blocking(read).await;
    read.unwrap_or_else(|error| Err(std::io::Error::other(error))).into()
}

/// Whether the data in the usual place is newer than the data in this one. If it cannot be checked, it
/// may have been.
pub(super) fn usual_is_newer(place: &Place) -> bool {
    let usual = Place::whole(paths::DATA);
    place.is_elsewhere() && is_newer(&usual, place).unwrap_or(true)
}

fn is_newer(usual: &Place, place: &Place) -> Result<bool> {
    let mut parts = vec![(log(usual), log(place))];
    if usual.data != place.data {
        parts.push((Path::new(&usual.data).join("member/snap"), Path::new(&place.data).join("member/snap")));
    }
    let (mut here, mut there) = (None, None);
    for (usual, other) in parts {
        here = here.max(last_change(&usual)?);
        there = there.max(last_change(&other)?);
    }
    Ok(here > there)
}

/// The last change of log and database, ignoring the file that etcd preallocates for its next log.
fn last_change(directory: &Path) -> Result<Option<SystemTime>> {
    let mut last = None;
    for name in files::list(directory).with_context(|| format!("cannot list {}", directory.display()))? {
        if name == "db" || name.ends_with(".wal") {
            let path = directory.join(name);
            let meta = fs::metadata(&path).with_context(|| format!("cannot inspect {}", path.display()))?;
            last = last.max(Some(meta.modified()?));
        }
    }
    Ok(last)
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::read_config;

    use super::*;

    fn on_disk(text: &str) -> OnDisk {
        read_config(text).unwrap()
    }

    #[test]
    fn the_data_directory_is_found_in_every_form_of_configuration() {
        let home = tempfile::tempdir().unwrap();
        let revision = home.path().join("x1");
        fs::create_dir(&revision).unwrap();
        std::os::unix::fs::symlink("x1", home.path().join("current")).unwrap();
        let current = home.path().join("current").display().to_string();
        let place = |text: &str| named(&on_disk(text), &current);
        let usual = Place::whole(&current);
        for same in ["".to_owned(), "data-dir: ''".to_owned(), format!("data-dir: {current}/")] {
            assert_eq!(place(&same), usual, "{same}");
        }
        assert_eq!(place(&format!("data-dir: {}", revision.display())), usual, "the link's target");
        assert_eq!(place(&format!("wal-dir: {current}/member/wal/")), usual);
        assert_eq!(place("data-dir: /srv/etcd/"), Place::whole("/srv/etcd"));
        assert_eq!(place("wal-dir: /fast"), Place { log: Some("/fast".into()), ..usual.clone() });
        assert_eq!(
            place("name: etcd0\ndata-dir: etcd0.etcd"),
            Place::whole(&format!("{current}/etcd0.etcd"))
        );
        assert_eq!(place("name: etcd0"), usual);
        fs::create_dir_all(revision.join("etcd0.etcd/member")).unwrap();
        assert_eq!(place("name: etcd0"), Place::whole(&format!("{current}/etcd0.etcd")));
        let by_target = format!("data-dir: {}/etcd0.etcd", revision.display());
        assert_eq!(place(&by_target), Place::whole(&format!("{current}/etcd0.etcd")), "in the link's target");
    }

    #[test]
    fn open_files_show_where_a_servers_data_is() {
        let open = |paths: &[&str]| of_open_files(&paths.iter().map(PathBuf::from).collect());
        assert_eq!(open(&["/srv/a/member/wal/0.wal"]), None);
        let database = "/srv/a/member/snap/db";
        assert_eq!(open(&[database, "/srv/a/member/wal/0.wal"]), Some(Place::whole("/srv/a")));
        assert_eq!(open(&[database, "/srv/a/member/wal.tmp/0.wal"]), Some(Place::whole("/srv/a")));
        let apart = Place { data: "/srv/a".into(), log: Some("/fast".into()) };
        assert_eq!(open(&[database, "/fast/0.wal"]), Some(apart));
    }

    #[test]
    fn an_unreadable_directory_does_not_count_as_empty() {
        let home = tempfile::tempdir().unwrap();
        let place = Place::whole(&home.path().join("file").display().to_string());
        assert_eq!(data(&place), Data::Empty);
        fs::write(&place.data, "").unwrap();
        assert!(matches!(data(&place), Data::Unreadable(why) if why.contains("/file/member/wal: ")));
    }

    #[test]
    fn the_newer_copy_is_recognized_by_its_files() {
        let home = tempfile::tempdir().unwrap();
        let at = |name: &str| Place::whole(&home.path().join(name).display().to_string());
        let write = |name: &str, file: &str, second: u64| {
            let path = home.path().join(name).join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            let file = fs::File::create(path).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(second)).unwrap();
        };
        write("moved", "member/wal/0.wal", 5);
        assert!(!is_newer(&at("usual"), &at("moved")).unwrap(), "nothing there");
        write("usual", "member/wal/0.wal", 4);
        write("usual", "member/wal/1.tmp", 9);
        assert!(!is_newer(&at("usual"), &at("moved")).unwrap());
        write("usual", "member/snap/db", 6);
        assert!(is_newer(&at("usual"), &at("moved")).unwrap());
        write("moved", "member/snap/db", 6);
        assert!(!is_newer(&at("usual"), &at("moved")).unwrap(), "an interrupted copy");
    }

    #[test]
    fn raft_snapshot_files_are_missed_only_before_3_7() {
        let home = tempfile::tempdir().unwrap();
        for file in [DATABASE, "member/wal/0000000000000001-0000000000000070.wal"] {
            let path = home.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        let place = Place::whole(&home.path().display().to_string());
        let missing = ["3.6.16", "3.7.3"].map(|version| missing_part(&place, &version.parse().unwrap()));
        assert_eq!(missing, [Some(Deleted::RaftSnapshot), None]);
    }
}
