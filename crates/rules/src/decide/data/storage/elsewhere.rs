//! Data that is neither in the usual place nor on storage: an operator has moved it, or the Python charm put
//! it there.
//!
//! Invariant: a restart alone never changes the place named in etcd's configuration. etcd continues there,
//! and its data is moved to the usual place under the restart lock; from another disk only if it can stay there
//! for good. If it is unclear which place counts, nothing is started.
//!
//! That holds for `data-dir` and `wal-dir`. Files that the server has open take precedence over its
//! configuration. Of two copies, the older one is never started. If the file has lost `data-dir` and no
//! server shows the place, nothing is moved or set aside either.

use etcd_charm_ports::etcd::quota_bytes;
use etcd_charm_ports::paths::{DATA, STORAGE_DATA};

use super::data::{aside, move_to, serves};
use super::usable;
use crate::decide::Next;
use crate::reason::{DataReason, Reason, Warning};
use crate::step::StepKind;
use crate::world::{Data, DataPlace, Reading, Service, SetAside, World, room};

/// Nothing is started, moved or set aside on a guess.
pub(crate) fn why_place_is_unknown(w: &World) -> Option<Next> {
    let key = w.host.lost_setting()?;
    let usual = match key {
        "wal-dir" => format!("{}/member/wal", w.host.disk.place.data),
        _ if w.storage.is_some() => STORAGE_DATA.to_owned(),
        _ => DATA.to_owned(),
    };
    Some(Next::done(DataReason::PlaceUnknown { key, usual }))
}

/// etcd is not started in a place without the newest data.
pub(crate) fn why_not_start(w: &World) -> Option<Next> {
    let place = &w.host.disk.place;
    if !place.is_elsewhere() || w.host.server.service == Service::Running || w.own_status().is_some() {
        return None;
    }
    let keys = if place.log.is_some() { "data-dir and wal-dir" } else { "data-dir" };
    let why = match (&w.host.disk.data, &w.host.disk.root_data) {
        (Data::Empty, Data::Empty) if starts_afresh(w) => return None,
        (Data::Empty, Data::Empty) => DataReason::NothingThere { place: place.to_string() },
        (Data::Empty, _) => DataReason::OnlyInUsualPlace { place: place.to_string(), keys },
        (Data::Present, Data::Present | Data::Partial(_)) if w.host.disk.usual_is_newer => {
            DataReason::NewerInUsualPlace { place: place.to_string(), keys }
        }
        _ => return None,
    };
    Some(Next::done(why))
}

/// The directory is there, and a quorum confirms that no data of this unit is missing: its member was removed,
/// has never started, or is being replaced.
fn starts_afresh(w: &World) -> bool {
    let Some(members) = w.members().filter(|_| w.host.disk.room.free.known().is_some()) else { return false };
    let is_given_up = |id| w.host.member.healed.is_some_and(|healed| healed.member == id);
    w.own_entry(members).is_none_or(|own| !own.is_started() || is_given_up(own.id))
}

/// A settled member moves its data to the usual place, if no other restart is due. Attached storage takes
/// precedence.
pub(crate) fn move_home(w: &World) -> Option<Next> {
    let is_seen =
        w.host.disk.place.is_elsewhere() && w.host.disk.runs_in.as_ref() == Some(&w.host.disk.place);
    if !is_seen || w.attempts.failed(StepKind::MoveData).is_some() || usable(w).is_some() {
        return None;
    }
    if serves(w) && w.host.disk.place.directory() != DataPlace::Snap && w.host.disk.root_data != Data::Empty {
        return Some(aside(SetAside::ElsewhereNow, DATA));
    }
    move_to(w, DATA).filter(|_| why_it_stays(w).is_none())
}

/// Data on another disk may be there because the machine's own is too small.
fn why_it_stays(w: &World) -> Option<String> {
    let host = &w.host;
    if !host.disk.place.is_elsewhere() || !host.disk.room.is_apart {
        return None;
    }
    let quota = quota_bytes(host.valid_config()?.quota_backend_bytes);
    let database = quota.max(w.etcd.largest_database_bytes.unwrap_or(0));
    match &host.disk.room.usual_free {
        Reading::Known(free) => {
            room::shortage(DATA, room::for_good(database, host.disk.room.log_bytes), *free)
        }
        Reading::Unknown(why) => Some(format!("cannot read the free space of {DATA}: {why}")),
    }
}

/// The status note about data that is left where it is.
pub(crate) fn stays_note(w: &World) -> Option<Warning> {
    Some(Warning::DataStays { why: why_it_stays(w)?, place: w.host.disk.place.to_string() })
}

/// Why the data has not been moved yet.
pub(crate) fn move_home_blocker(w: &World) -> Option<Reason> {
    w.own_status().filter(|_| w.host.disk.place.is_elsewhere() && why_it_stays(w).is_none())?;
    let not_moved = w.attempts.failed(StepKind::MoveData);
    let error = not_moved.or(w.attempts.failed(StepKind::MoveDataAside));
    let why = error.unwrap_or("cannot see which files the server has open").to_owned();
    let place = w.host.disk.place.to_string();
    Some(match not_moved.is_some() && w.attempts.refused(StepKind::MoveData) {
        true => DataReason::NotMovedHomeYet { place, why }.into(),
        false => DataReason::NotMovedHome { place, why }.into(),
    })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::StatusKind;
    use etcd_charm_ports::paths;

    use super::*;
    use crate::decide::{Next, next};
    use crate::rig::worlds::{converge_files, done, free, settled, three};
    use crate::step::Step;
    use crate::world::{ConfigFile, OwnServer, Place};

    /// A settled member with its data there; `root`: what is in the usual place.
    fn settled_in(place: Place, root: Data) -> World {
        let mut w = settled(0, &three());
        w.host.disk.place = place.clone();
        w.host.disk.runs_in = Some(place);
        w.host.disk.root_data = root;
        converge_files(&mut w);
        w
    }

    fn moved() -> Place {
        Place::whole("/srv/etcd")
    }

    fn log_apart() -> Place {
        Place { log: Some("/fast/wal".into()), ..Place::whole(DATA) }
    }

    fn stopped(mut w: World) -> World {
        w.etcd.own_server = OwnServer::Down;
        w.host.server.service = Service::Stopped;
        w.host.disk.runs_in = None;
        w
    }

    #[test]
    fn a_restart_never_changes_where_the_data_is() {
        for place in [moved(), log_apart(), Place { log: Some("/fast/wal".into()), ..moved() }] {
            let w = settled_in(place.clone(), Data::Empty);
            let config = etcd_charm_ports::etcd::read_config(w.host.config_text().unwrap()).unwrap();
            assert_eq!((config.data_dir, config.wal_dir), (Some(place.data.clone()), place.log.clone()));
            assert_eq!(next(&stopped(w)), Next::Do(Step::StartService), "{place}");
        }
    }

    #[test]
    fn data_is_moved_to_the_usual_place_last_and_replaces_a_stale_copy() {
        let w = settled_in(moved(), Data::Present);
        assert_eq!(next(&w), aside(SetAside::ElsewhereNow, DATA));
        let mut w = settled_in(moved(), Data::Empty);
        let Next::Do(Step::MoveData { from, to, settings, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!((from, to), (moved(), DATA));
        assert_eq!((settings.data_dir.as_str(), &settings.wal_dir), (DATA, &None));
        w.attempts.failed.insert(StepKind::MoveData, "the data is 9 MiB and 1 MiB are free".into());
        let status = done(next(&w));
        assert_eq!(status.kind, StatusKind::Blocked);
        let told =
            "etcd's data is in /srv/etcd and was not moved to /var/snap/etcd/current: the data is 9 MiB";
        assert!(status.message.starts_with(told), "{}", status.message);
        // Half of what is in the usual place is in use.
        let w = settled_in(log_apart(), Data::Present);
        assert!(matches!(next(&w), Next::Do(Step::MoveData { from, .. }) if from == log_apart()));
    }

    #[test]
    fn data_is_moved_only_if_the_member_runs_there() {
        let mut w = settled_in(moved(), Data::Present);
        w.host.disk.runs_in = None;
        let told = done(next(&w)).message;
        assert!(told.contains("/srv/etcd") && told.contains("cannot see"), "{told}");
        let mut w = settled_in(moved(), Data::Empty);
        w.etcd.membership =
            crate::world::Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
        assert!(!matches!(next(&w), Next::Do(Step::MoveData { .. })), "no other member is known to serve");
    }

    #[test]
    fn data_stays_on_another_disk_until_the_usual_one_has_room_for_good() {
        let mut w = settled_in(moved(), Data::Present);
        (w.host.disk.room.is_apart, w.host.disk.room.usual_free) = (true, free(4 << 30));
        assert_eq!(next(&w), aside(SetAside::ElsewhereNow, DATA), "so that it can be removed");
        w.host.disk.root_data = Data::Empty;
        let told = "active Healthy with 3 known peers (etcd's data stays in /srv/etcd: 4835 MiB are needed in /var/snap/etcd/current, but only 4096 MiB are free)";
        assert_eq!(done(next(&w)).to_string(), told);
        w.host.disk.room.usual_free = Reading::Unknown("I/O error".into());
        assert!(done(next(&w)).message.ends_with("I/O error)"));
        w.host.disk.room.usual_free = free(5 << 30);
        assert!(matches!(next(&w), Next::Do(Step::MoveData { to: DATA, .. })));
    }

    #[test]
    fn nothing_starts_if_the_file_no_longer_says_where_the_data_is() {
        let mut w = stopped(settled_in(Place::whole(DATA), Data::Present));
        let misspelled = w.host.config_text().unwrap().replace("data-dir", "data_dir");
        for text in [Some(misspelled), Some(String::new()), None] {
            w.host.server.config = text.map(ConfigFile::new);
            assert_eq!(
                next(&w),
                Next::done(DataReason::PlaceUnknown { key: "data-dir", usual: DATA.into() })
            );
        }
        w.host.server.config = Some(ConfigFile::new(format!("data-dir: {DATA}")));
        assert!(matches!(next(&w), Next::Do(Step::WriteConfig { .. })), "one line is enough");
    }

    #[test]
    fn a_running_server_shows_what_its_emptied_file_has_to_say() {
        let mut w = settled_in(moved(), Data::Present);
        w.host.server.config = Some(ConfigFile::new(""));
        w.etcd.own_server = OwnServer::Silent("it has no configuration yet".into());
        let Next::Do(Step::WriteConfig { settings, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!(settings.data_dir, "/srv/etcd");
    }

    #[test]
    fn a_killed_move_starts_again() {
        let w = stopped(settled_in(moved(), Data::Present));
        assert_eq!(
            next(&w),
            Next::Do(Step::StartService),
            "on the data that the file names, which is as recent as the copy"
        );
    }

    #[test]
    fn etcd_starts_only_where_the_newest_data_is() {
        let told = |w: &World| {
            let status = done(next(w));
            assert_eq!(status.kind, StatusKind::Blocked);
            assert!(status.message.contains("/srv/etcd"), "{}", status.message);
            status.message
        };
        let mut w = stopped(settled_in(moved(), Data::Present));
        w.host.disk.usual_is_newer = true;
        assert!(told(&w).contains("the data in /var/snap/etcd/current is newer"));
        w.host.disk.usual_is_newer = false;
        w.host.disk.data = Data::Empty;
        assert!(told(&w).contains("while /var/snap/etcd/current holds data"));
        w.host.disk.root_data = Data::Empty;
        assert!(told(&w).contains("mount it or restore the data there"));
        w.host.disk.data = Data::Unreadable("/srv/etcd/member/wal: I/O error".into());
        assert!(told(&w).contains("I/O error"));
    }

    #[test]
    fn data_moves_to_storage_if_there_is_any() {
        let mut w = settled_in(moved(), Data::Empty);
        super::super::tests::mount(&mut w, Data::Empty, super::super::tests::owner("etcd/0", 3));
        let Next::Do(Step::MoveData { from, to, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!((from, to), (moved(), paths::STORAGE_DATA));
    }
}
