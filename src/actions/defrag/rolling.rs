//! Defragments all members from one unit, one at a time, for `defrag` and `maintain`. This holds the restart lock, and
//! never defragments a member while a snapshot streams from it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use etcd_charm_ports::etcd::{Member, MemberId, MemberStatus, patience};
use etcd_charm_ports::host::disk::human;
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::decide::server::defragmentation;
use etcd_charm_rules::decide::server::maintenance_plan::{self, Targets};
use etcd_charm_rules::world::naming::unit_or_name;
use etcd_charm_rules::world::{World, room};

use crate::act::locks::{Grant, Locks, Wanted};
use crate::act::{self, LOOK_FIRST};
use crate::actions::cluster::Cluster;
use crate::actions::report::{Report, Results};
use crate::observe;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const SKIPPED_ADVICE: &str =
    "a skipped member may raise the alarm again when it returns; its unit will then defragment it";

pub(in crate::actions) struct Rolling<'a> {
    cluster: &'a Cluster,
    locks: Locks<'a>,
    /// The world at the start of the action. Juju shows no later change of the other units' databags.
    world: &'a World,
    tools: &'a Tools,
    /// When the action stops waiting for each busy member.
    deadlines: BTreeMap<MemberId, Instant>,
    results: Results,
    /// The lines that etcdctl would print.
    output: Vec<String>,
}

impl<'a> Rolling<'a> {
    pub fn new(cluster: &'a Cluster, world: &'a World, tools: &'a Tools) -> Rolling<'a> {
        Rolling {
            cluster,
            locks: cluster.locks(&world.unit),
            world,
            tools,
            deadlines: BTreeMap::new(),
            results: Results::new(),
            output: Vec::new(),
        }
    }

    /// Observes the members once no hook is working on one. A member that stays busy for longer than a defragmentation
    /// may take is no longer awaited, so that a quorum can always end the alarm.
    pub async fn observe_when_idle(&mut self) -> World {
        loop {
            let now = observe::with_current_members(self.world).await;
            let busy = maintenance_plan::busy_members(&now);
            let timeout = patience(self.world.etcd.largest_database_bytes.unwrap_or(0));
            for member in &busy {
                if self.deadlines.contains_key(&member.id) {
                    continue;
                }
                self.deadlines.insert(member.id, Instant::now() + timeout);
                let name = unit_or_name(&now, member);
                let waiting = format!(
                    "waiting up to {} s for {name}, which a hook may be defragmenting",
                    timeout.as_secs()
                );
                self.tools.progress(&waiting).await;
            }
            if busy.iter().all(|member| self.deadlines[&member.id] <= Instant::now()) {
                self.deadlines.retain(|id, _| busy.iter().any(|member| member.id == *id));
                return now;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Defragments all members, as far as possible, and reports their sizes before and after. The caller holds the
    /// `maintenance` lock.
    pub async fn run(mut self, maintenance: Grant) -> Report {
        // A member that serves nothing is as good as down.
        let outcome = self.locks.hold(Wanted::Restart, async |_| self.each_member(maintenance).await).await;
        self.results.insert("output".to_owned(), self.output.join("\n"));
        Report::ended(self.results, outcome)
    }

    async fn each_member(&mut self, maintenance: Grant) -> Result<()> {
        let mut visited = BTreeSet::new();
        let mut refusals = Vec::new();
        loop {
            let now = self.observe_when_idle().await;
            // Clients write again, so no further member may be taken out of service without the locks.
            if maintenance == Grant::DatabaseFull && now.etcd.has_no_alarms() {
                self.output.push("A hook has ended the NOSPACE alarm".to_owned());
                break;
            }
            // The members' health matters only while one of them is still to be taken out of service.
            if now.members().is_some_and(|members| members.iter().all(|member| visited.contains(&member.id)))
            {
                break;
            }
            let Targets { members, skipped } = targets(&now)?;
            if !skipped.is_empty() {
                self.results
                    .insert("skipped".to_owned(), format!("{}\n{SKIPPED_ADVICE}", skipped.join("\n")));
            }
            let Some(member) = members.into_iter().find(|member| !visited.contains(&member.id)) else {
                break;
            };
            visited.insert(member.id);
            let name = unit_or_name(&now, member);
            let status = self.cluster.client_of(member)?.status().await;
            let status = status.with_context(|| format!("cannot read the status of {name}"))?;
            if let Some(why) = why_no_space(&now, &status) {
                refusals.push(format!("cannot defragment {name}: {why}"));
                continue;
            }
            let locks = self.locks;
            let work = async |database| {
                if maintenance == Grant::Locked {
                    locks.confirm_maintenance_lock().await?;
                }
                if database == Grant::Locked {
                    // Another member may have failed during the wait for a snapshot.
                    targets(&observe::with_current_members(&now).await)?;
                }
                self.defragment(&now, member, &name).await
            };
            locks.hold(Wanted::Database { member: &name, status: &status }, work).await?;
        }
        ensure!(refusals.is_empty(), refusals.join(". "));
        Ok(())
    }

    async fn defragment(&mut self, now: &World, member: &Member, name: &str) -> Result<()> {
        let client = self.cluster.client_of(member)?;
        let status = client.status().await.with_context(|| format!("cannot read the status of {name}"))?;
        if status.can_hand_over() {
            let moved = act::move_leadership_from(&client, now, &now.leader_candidates(member.id)).await;
            moved.with_context(|| {
                format!("cannot defragment {name}: it is still the raft leader; run the action again")
            })?;
        }
        let before = status.db_size_bytes;
        self.tools.progress(&format!("defragmenting {name}, {}", human(before.unsigned_abs()))).await;
        let after = act::defragment(name, &client, before).await?;
        self.results.insert(format!("members.{}.before-bytes", member.name), before.to_string());
        self.results.insert(format!("members.{}.after-bytes", member.name), after.to_string());
        self.output.push(format!("Finished defragmenting etcd member[{}]", client.endpoint()));
        Ok(())
    }
}

pub(in crate::actions) fn targets(world: &World) -> Result<Targets<'_>> {
    maintenance_plan::targets(world).map_err(|why| anyhow!("cannot defragment now: {why}; {LOOK_FIRST}"))
}

/// Only this unit's own disk can be measured now.
fn why_no_space(world: &World, status: &MemberStatus) -> Option<String> {
    if world.own_status().is_some_and(|own| own.member == status.member) {
        let data = Path::new(&world.host.disk.place.data);
        return act::why_no_room_to_defragment(room::DEFRAGMENTATION_SPARE_BYTES, data, status);
    }
    let why = "that unit has reported too little free disk space; free some, and run the action on that unit";
    let limit = defragmentation::disk_limit_bytes(world, status.member)?;
    (status.db_in_use_bytes.unsigned_abs() > limit).then(|| why.to_owned())
}
