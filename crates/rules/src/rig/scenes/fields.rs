//! Scenes vary everything that a rule can see. Fields are listed in full here, so whoever adds one has to
//! vary it, for example with a twist.

use std::collections::{BTreeMap, BTreeSet};

use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;

use super::scenes;
use crate::world::{
    Addresses, Attempts, Daemons, Disk, Etcd, Host, JujuFacts, OwnMember, Peers, Server, ServerCa, Software,
    Tls, Volume, World,
};

/// The same in every world: they are only compared with what was recorded, or passed on.
const CONSTANT: [&str; 4] =
    ["Addresses.on_interface", "JujuFacts.model", "JujuFacts.model_name", "JujuFacts.zone"];

const SCENES_MAX: usize = 5000;

/// Each field of a struct, with its value as text.
macro_rules! texts {
    ($value:expr => $kind:ident { $($field:ident),+ $(,)? }) => {{
        let $kind { $($field),+ } = $value;
        vec![$((concat!(stringify!($kind), ".", stringify!($field)), format!("{:?}", $field))),+]
    }};
}

fn fields(w: &World) -> Vec<(&'static str, String)> {
    [
        texts!(w => World { juju, server_ca, storage, host, etcd, attempts, now_s, machine_up_s, booted_s }),
        texts!(&w.juju => JujuFacts {
            event, unit, version, leadership, options, proxies, addresses, peers, related, unread, model,
            model_name, secrets, zone,
        }),
        texts!(&w.addresses => Addresses { peer, client, peer_bind, client_bind, all, unlisted_peer, on_interface, hostname }),
        texts!(&w.peers => Peers {
            relation, own, application, settings, cluster, server_ca_record, units, departing, expected, leaving,
            exposed, access,
        }),
        texts!(&w.server_ca => ServerCa {
            kind, relation, has_units, published, request, signed, refusals, created, clients, answer,
        }),
        texts!(&w.host => Host { software, server, tls, disk, member, daemons, inherited, checks }),
        texts!(&w.host.software => Software {
            snap, inactive_revisions, unready, source, package, has_nftables, releases, snapd, snapd_says,
            tracked_channel, pending_upgrade, store_check, upgrade_refused, etcdctl,
        }),
        texts!(&w.host.server => Server {
            service, lifetime, drop_in, config, restart_due, change, taken_ports, damage, is_removed, is_paused,
            upgraded_machine, holds_restart_lock, is_change_damaged,
        }),
        texts!(&w.host.tls => Tls {
            credentials, certificates, port_trust, request, draft, trusted, shell_profile,
        }),
        texts!(&w.host.disk => Disk {
            place, runs_in, deleted, data, root_data, usual_is_newer, volume, kept, room, owner,
        }),
        texts!(&w.host.member => OwnMember {
            identity, roster, log_end, is_log_blank, old_records, healed, dispensable, restore, recovery,
            startup_check, no_space, defragmentation,
        }),
        texts!(&w.host.daemons => Daemons {
            backups, built_in, key_file, waiting_log_s, backups_stopped_s, monitor, waker,
        }),
        texts!(&w.host.disk.volume => Volume { mounted, unit, rules, adopted, used, formatting, unused_bytes }),
        texts!(&w.etcd => Etcd {
            own_server, membership, permission, health, versions, rivals, alarms, v2_store, largest_database_bytes,
            divergence, fragmented, maintained_by, users, contacts, links, raft_leader, full_database,
            restart_holders, silent_old_members,
        }),
        texts!(&w.attempts => Attempts { compared_before_join, done, download_fault, failed, finding, is_store_unreachable, refused, run_age_s, silent }),
    ]
    .concat()
}

#[test]
fn scenes_vary_everything_that_a_world_has() {
    let (scenes, mut runner) = (scenes(), TestRunner::deterministic());
    let mut seen: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    let mut constant = vec![];
    for _ in 0..SCENES_MAX {
        let scene = scenes.new_tree(&mut runner).expect("a scene").current();
        for (field, text) in fields(&scene.world()) {
            let values = seen.entry(field).or_default();
            if values.len() < 2 {
                values.insert(text);
            }
        }
        constant = seen.iter().filter(|(_, values)| values.len() < 2).map(|(field, _)| *field).collect();
        if constant == CONSTANT {
            return;
        }
    }
    panic!("these are the same in {SCENES_MAX} scenes: {constant:?}");
}
