//! Whether a unit that was healthy still is, judging by its machine and its server alone. If so, and no timed
//! work is due, the regular check need not ask Juju for the rest of the world.

use etcd_charm_ports::etcd::{Member, Permission};
use etcd_charm_ports::host::EtcdctlWrapper;

use super::backups;
use super::data::storage::growth;
use super::reports::warnings;
use super::server::ports;
use crate::world::{Etcd, Host, Membership};

/// The voters, if nothing here gives a rule anything to do or to report.
pub fn voters<'a>(host: &Host, etcd: &'a Etcd, now_s: u64) -> Option<&'a [Member]> {
    let Membership::Confirmed(members) = &etcd.membership else { return None };
    let is_well =
        etcd.own_server.status().is_some() && etcd.permission == Permission::Granted && etcd.is_all_well();
    let recorded = host.disk.owner.as_ref().and_then(|owner| owner.cluster);
    let is_another_cluster =
        recorded.zip(etcd.own_server.status()).is_some_and(|(recorded, own)| recorded != own.cluster);
    let has_work = is_another_cluster
        || host.server.restart_due.is_some()
        || host.server.change.is_some()
        || etcd.divergence.is_some()
        || host.suspects_divergence()
        || host.disk.deleted.is_some()
        || !host.has_whole_port_trust()
        || host.half_done().is_some()
        || !backups::is_steady(host, now_s)
        || host.daemons.monitor.as_ref().is_some_and(|service| !service.state.is_set_up)
        || !host.daemons.waker.as_ref().is_some_and(|state| state.is_set_up)
        || ports::port_change_pending(host)
        || growth::is_due(host)
        || matches!(host.software.etcdctl, EtcdctlWrapper::Missing | EtcdctlWrapper::Shadowing)
        || warnings::on_machine(host, etcd, now_s).next().is_some();
    (is_well && !has_work).then_some(members)
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::disk::{Free, Inodes};

    use crate::decide::reports::publication::publication;
    use crate::decide::{look_again_s, next};
    use crate::rig::worlds::{consumer, disk_with, done, free, settled, three};
    use crate::state::store_check::StoreCheck;
    use crate::world::{Reading, World};

    /// Otherwise the fast path would sleep through it: a rule that reads the clock needs a line in `TIMED`.
    #[test]
    fn nothing_happens_by_the_clock_that_the_fast_path_does_not_expect() {
        for number in [0, 1] {
            let mut w = settled(number, &three());
            w.related = vec![consumer("db:7")];
            let decided = |w: &World| (next(w), publication(w, "token"));
            for _ in 0..2 * 24 * 7 {
                w.host.software.store_check = Some(StoreCheck { at_s: w.now_s, channel: None, offer: None });
                let (before, due_s) = (decided(&w), look_again_s(&w).unwrap());
                w.now_s += 1800;
                assert!(due_s <= w.now_s || decided(&w) == before, "{:?}", decided(&w));
            }
        }
    }

    #[test]
    fn a_disk_that_runs_out_of_bytes_or_inodes_ends_the_fast_path_and_is_reported() {
        let assert_warns = |w: &World, words: &str| {
            assert_eq!(super::voters(&w.host, &w.etcd, w.now_s), None);
            let expected = format!(
                "active Healthy with 3 known peers ({words}: delete files that are not etcd's, or enlarge it)"
            );
            assert_eq!(done(next(w)).to_string(), expected);
        };
        let mut w = settled(0, &three());
        w.host.disk.room.free = free(434 << 20);
        assert!(super::voters(&w.host, &w.etcd, w.now_s).is_some());
        w.host.disk.room.log_free = Some(free(10 << 20));
        assert_warns(&w, "only 10 MiB free on etcd's wal disk");
        w.host.disk.room.log_free = None;
        w.host.disk.room.free = free(433 << 20);
        assert_warns(&w, "only 433 MiB free on etcd's data disk");
        let inodes = Some(Inodes { free: 49_999, total: 1_000_000 });
        w.host.disk.room.free = Reading::Known(Free { inodes, ..disk_with(50 << 30) });
        assert_warns(&w, "only 49999 inodes free on etcd's data disk");
    }

    #[test]
    fn repeated_crashes_end_the_fast_path_and_are_reported_for_an_hour() {
        let mut w = settled(0, &three());
        w.host.server.lifetime.restarts = 6;
        w.host.server.lifetime.last_exit = Some(etcd_charm_ports::etcd::Exit::Killed);
        w.host.server.lifetime.up_s = 3599;
        assert_eq!(super::voters(&w.host, &w.etcd, w.now_s), None);
        let message = done(next(&w)).message;
        assert!(message.contains("exited 6 times") && message.contains("out of memory"), "{message}");
        w.host.server.lifetime.up_s = 3600;
        assert!(super::voters(&w.host, &w.etcd, w.now_s).is_some());
        assert_eq!(done(next(&w)).message, "Healthy with 3 known peers");
    }

    #[test]
    fn old_data_and_other_starters_end_the_fast_path() {
        let mut w = settled(0, &three());
        w.host.disk.kept.percent = 11;
        assert_eq!(super::voters(&w.host, &w.etcd, w.now_s), None);
        w.host.disk.kept.percent = 0;
        w.host.inherited.starters = vec!["watchdog.timer".into()];
        assert_eq!(super::voters(&w.host, &w.etcd, w.now_s), None);
    }
}
