//! etcd, as far as the charm's decisions depend on it: what each member has in its log, who votes, and what a
//! quorum has acknowledged. Running servers see each other unless they are cut off, and what a quorum accepts is
//! immediately in the log of every running member.
//!
//! A restore or a recovery of the quorum starts a new history, which continues from what one member had in
//! its log.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use etcd_charm_ports::etcd::{ClusterId, Hold, Member, MemberId};

use super::disk::Damage;
pub(super) use super::disk::{Disk, Entry, Line};
use super::links::BrokenLink;
use crate::world::Deleted;

/// A machine, by the number of its unit.
pub(super) type Machine = u32;

/// A machine's data and its server.
#[derive(Debug, Clone, Default)]
pub(super) struct Server {
    pub disk: Option<Disk>,
    /// Data that was kept beside it, by its path.
    pub kept: BTreeMap<PathBuf, Disk>,
    /// It starts with its machine.
    pub is_enabled: bool,
    pub runs: bool,
    /// It was started and is still reading its database, so it takes no part yet.
    pub is_starting: bool,
    /// The others cannot reach it.
    pub is_alone: bool,
    /// It has seen its quorum since it was started; before that it does not answer.
    pub answers: bool,
    /// It stopped because its cluster removed it.
    pub was_removed: bool,
    /// The startup check has failed since the server was last stopped. systemd retries until the server runs.
    pub failed_check: bool,
    /// Files that were deleted under the running server.
    pub deleted: Option<Deleted>,
}

impl Server {
    /// What only the running server had is gone when it exits.
    fn lose_deleted_files(&mut self) {
        if let (Some(deleted), Some(disk)) = (self.deleted.take(), &mut self.disk) {
            disk.damage = Some(if deleted == Deleted::Log { Damage::Log } else { Damage::Database });
        }
    }
}

/// All machines.
#[derive(Debug, Clone, Default)]
pub(super) struct Servers {
    pub all: BTreeMap<Machine, Server>,
    /// The member that last received raft leadership.
    leaders: BTreeMap<Line, MemberId>,
    /// The machines whose servers can exchange nothing with the others.
    cut: BTreeSet<Machine>,
    /// The machines with a slow disk or a slow link.
    pub slow: BTreeSet<Machine>,
    pub broken_link: Option<BrokenLink>,
    born: u64,
    /// The writes that each history has acknowledged, and therefore must keep.
    pub owed: BTreeMap<Line, BTreeSet<u32>>,
    /// For each history that an operator has started, the one that it continues.
    pub parents: BTreeMap<Line, Line>,
}

impl Servers {
    fn identifier(&mut self) -> u64 {
        self.born += 1;
        self.born
    }

    pub fn disk(&self, machine: Machine) -> Option<&Disk> {
        self.all.get(&machine)?.disk.as_ref()
    }

    pub fn cut_off(&mut self, machine: Machine, is_cut: bool) {
        if is_cut {
            self.cut.insert(machine);
        } else if self.cut.remove(&machine) {
            self.settle();
        }
    }

    /// The only voter of a cluster has nobody to be cut off from.
    pub fn is_cut_off(&self, machine: Machine) -> bool {
        self.cut.contains(&machine) && self.disk(machine).is_none_or(|disk| disk.voters() != [disk.member])
    }

    pub fn running(&self, line: Line) -> impl Iterator<Item = (Machine, &Disk)> {
        self.all.iter().filter(|(at, server)| server.runs && !self.is_cut_off(**at)).filter_map(
            move |(machine, server)| {
                server.disk.as_ref().filter(|disk| disk.line == line).map(|disk| (*machine, disk))
            },
        )
    }

    /// The longest log of a history and the machine that has it, if most of its voters run.
    pub fn quorum(&self, line: Line) -> Option<(Machine, &Disk)> {
        let (leader, longest) = self.running(line).max_by_key(|(_, disk)| disk.log.len())?;
        (!self.electable(longest).is_empty()).then_some((leader, longest))
    }

    /// The running voters that are connected to a majority, according to the membership in this log.
    fn electable(&self, log: &Disk) -> Vec<MemberId> {
        let voters = log.voters();
        let up = Vec::from_iter(self.running(log.line).filter(|(_, disk)| voters.contains(&disk.member)));
        let reach =
            |leader: Machine| up.iter().filter(|(other, _)| !self.are_unlinked(leader, *other)).count();
        up.iter()
            .filter(|(machine, _)| reach(*machine) * 2 > voters.len())
            .map(|(_, disk)| disk.member)
            .collect()
    }

    /// The member that received raft leadership, or the first one that can have it.
    pub fn raft_leader(&self, line: Line) -> Option<MemberId> {
        let (_, disk) = self.quorum(line)?;
        let able = self.electable(disk);
        let named = self.leaders.get(&line).copied().filter(|named| able.contains(named));
        named.or(able.first().copied())
    }

    /// Only the raft leader itself transfers leadership.
    pub fn lead(&mut self, through: Machine, to: MemberId) -> Result<(), String> {
        let (_, disk) = self.quorum_of(through).ok_or("no quorum")?;
        let line = disk.line;
        if self.disk(through).map(|own| own.member) != self.raft_leader(line) {
            return Err("not the raft leader".into());
        }
        self.leaders.insert(line, to);
        if self.broken_link.is_some() {
            self.settle();
        }
        Ok(())
    }

    /// The quorum behind the server on this machine, if it runs.
    pub fn quorum_of(&self, machine: Machine) -> Option<(Machine, &Disk)> {
        let server = self.all.get(&machine).filter(|server| server.runs && !self.is_cut_off(machine))?;
        let line = server.disk.as_ref()?.line;
        let mut unlinked = self.running(line).filter(|(other, _)| self.are_unlinked(machine, *other));
        if unlinked.any(|(_, disk)| Some(disk.member) == self.raft_leader(line)) {
            return None;
        }
        self.quorum(line)
    }

    /// How many other voters are down while this machine's cluster has a quorum.
    pub fn down_beside(&self, machine: Machine) -> usize {
        let Some((_, disk)) = self.quorum_of(machine) else { return 0 };
        let up: Vec<MemberId> = self.running(disk.line).map(|(_, disk)| disk.member).collect();
        disk.members().iter().filter(|member| !member.learner && !up.contains(&member.id)).count()
    }

    /// Whether another member that this one still lists tells it that it was removed. This happens once the
    /// quorum was recovered without it.
    fn is_turned_away(&self, machine: Machine) -> bool {
        let Some(own) = self.disk(machine) else { return false };
        let reachable = self.all.values().filter(|other| other.runs && !other.is_alone);
        let mut others = reachable.filter_map(|other| other.disk.as_ref());
        others.any(|other| {
            let is_of_another = other.line != own.line && other.line.cluster == own.line.cluster;
            is_of_another && own.lists(other.member) && other.log.contains(&Entry::Removed(own.member))
        })
    }

    /// Brings every running member up to date with its quorum. One that was removed exits.
    pub fn settle(&mut self) {
        let running: Vec<Machine> = self.all.iter().filter(|(_, one)| one.runs).map(|(at, _)| *at).collect();
        for machine in running {
            if self.is_turned_away(machine) {
                self.end(machine);
                continue;
            }
            let Some(log) = self.quorum_of(machine).map(|(_, disk)| disk.clone()) else { continue };
            let server = self.all.entry(machine).or_default();
            let Some(own) = &mut server.disk else { continue };
            if log.lists(own.member) {
                own.log = log.log;
                server.answers = true;
            } else {
                self.end(machine);
            }
        }
    }

    /// The server exits because its cluster has removed it.
    fn end(&mut self, machine: Machine) {
        let server = self.all.entry(machine).or_default();
        (server.runs, server.answers, server.was_removed) = (false, false, true);
        server.lose_deleted_files();
    }

    /// The history in which the server on this machine would acknowledge a client's write.
    pub fn accepting(&self, machine: Machine) -> Option<Line> {
        let (_, disk) = self.quorum_of(machine).filter(|_| !self.all[&machine].is_alone)?;
        disk.accepts_writes().then_some(disk.line)
    }

    /// Writes for a client. Returns the revision if the write is acknowledged.
    pub fn write(&mut self, machine: Machine, write: u32) -> Option<i64> {
        let line = self.accepting(machine)?;
        self.append(machine, Entry::Put(write)).ok()?;
        self.owed.entry(line).or_default().insert(write);
        Some(self.quorum(line)?.1.revision())
    }

    /// Appends to the log of the cluster that has a quorum through this machine's server.
    pub fn append(&mut self, machine: Machine, entry: Entry) -> Result<(), String> {
        let Some((leader, _)) = self.quorum_of(machine) else { return Err("no quorum".into()) };
        if let Some(Server { disk: Some(disk), .. }) = self.all.get_mut(&leader) {
            disk.log.push(entry);
        }
        self.settle();
        Ok(())
    }

    /// Starts the server on its existing data; `None` if there is none.
    pub fn start(&mut self, machine: Machine) -> Option<()> {
        let own = self.disk(machine).filter(|disk| disk.damage.is_none())?;
        let conflicts =
            self.running(own.line).any(|(_, peer)| own.conflicts_with(peer) && own.lists(peer.member));
        let server = self.all.get_mut(&machine)?;
        if conflicts && !server.runs {
            (server.failed_check, server.is_starting) = (true, false);
            return None;
        }
        (server.runs, server.is_enabled, server.is_starting, server.was_removed) = (true, true, false, false);
        self.settle();
        Some(())
    }

    /// Stops the server, and does not start it with the machine.
    pub fn disable(&mut self, machine: Machine) {
        self.stop(machine);
        let server = self.all.entry(machine).or_default();
        (server.is_enabled, server.was_removed) = (false, false);
    }

    pub fn stop(&mut self, machine: Machine) {
        let server = self.all.entry(machine).or_default();
        (server.runs, server.is_starting, server.answers) = (false, false, false);
        server.failed_check = false;
        server.lose_deleted_files();
        // A member that was cut off from the stopped raft leader catches up with the next one.
        if self.broken_link.is_some() {
            self.settle();
        }
    }

    /// The data of the only member of a new cluster, with these writes.
    pub fn founded(
        &mut self,
        writes: &BTreeSet<u32>,
        (name, peer_url, client_url): (&str, &str, &str),
    ) -> Disk {
        let line = Line { cluster: ClusterId(self.identifier()), recovered: 0 };
        let member = MemberId(self.identifier());
        let own = [
            Entry::Added { member, peer_url: peer_url.to_owned(), learner: false },
            Entry::Named { member, name: name.to_owned(), client_url: client_url.to_owned() },
        ];
        self.owed.insert(line, writes.clone());
        Disk {
            line,
            member,
            damage: None,
            corruption: None,
            log: own.into_iter().chain(writes.iter().copied().map(Entry::Put)).collect(),
        }
    }

    /// Replaces the data of this machine and starts a server on it.
    fn put(&mut self, machine: Machine, disk: Disk) {
        let server = self.all.entry(machine).or_default();
        server.disk = Some(disk);
        // A new member skips the startup check.
        server.runs = true;
        self.start(machine);
    }

    /// Starts the first member of a new cluster, on an empty directory.
    pub fn begin(&mut self, machine: Machine, member: (&str, &str, &str)) {
        let disk = self.founded(&BTreeSet::new(), member);
        self.put(machine, disk);
    }

    /// Starts a member as the only one of its cluster, out of reach of the others.
    pub fn start_alone(&mut self, machine: Machine, revision: i64) {
        let recovered = self.identifier();
        let Some(server) = self.all.get_mut(&machine) else { return };
        let Some(disk) = &mut server.disk else { return };
        let before = disk.line;
        disk.line.recovered = recovered;
        let others = disk.members().into_iter().map(|member| member.id).filter(|id| *id != disk.member);
        let others: Vec<Entry> = others.map(Entry::Removed).collect();
        disk.log.extend(others);
        disk.log.push(Entry::Raised(revision));
        server.is_alone = true;
        let (line, writes) = (disk.line, disk.writes());
        self.parents.insert(line, before);
        let promised = self.owed.get(&before).cloned().unwrap_or_default();
        self.owed.insert(line, promised.intersection(&writes).copied().collect());
        self.start(machine);
    }

    /// Keeps a member's data beside it: renames the data, or copies it.
    pub fn keep(&mut self, machine: Machine, path: &Path, is_copied: bool) {
        let server = self.all.entry(machine).or_default();
        let disk = if is_copied { server.disk.clone() } else { server.disk.take() };
        if let Some(disk) = disk {
            server.kept.insert(path.to_owned(), disk);
        }
    }

    /// Puts the kept data back in its place. No test needs what was there meanwhile.
    pub fn put_back(&mut self, machine: Machine, path: &Path) {
        let server = self.all.entry(machine).or_default();
        if let Some(disk) = server.kept.remove(path) {
            server.disk = Some(disk);
        }
    }

    /// Puts a snapshot's data in the place of a member's own, which was kept before.
    pub fn restore(
        &mut self,
        machine: Machine,
        kept: &Path,
        (writes, revision): (&BTreeSet<u32>, i64),
        member: (&str, &str, &str),
        hold: Option<Hold>,
    ) {
        let mut disk = self.founded(writes, member);
        disk.log.push(Entry::Raised(revision));
        disk.log.extend(hold.map(|hold| Entry::Hold(Some(hold))));
        let server = self.all.entry(machine).or_default();
        if let Some(before) = server.kept.get(kept).map(|it| it.line).or(self.owed.keys().next().copied()) {
            self.parents.insert(disk.line, before);
        }
        server.disk = Some(disk);
    }

    /// A history that parts from this one, under the same ids.
    pub fn branch(&mut self, from: Line) -> Line {
        let line = Line { recovered: self.identifier(), ..from };
        self.parents.insert(line, from);
        line
    }

    /// Whether a history is `earlier` or continues it.
    pub fn goes_on_from(&self, line: Line, earlier: Line) -> bool {
        let mut all = std::iter::successors(Some(line), |line| self.parents.get(line).copied());
        all.any(|one| one == earlier)
    }

    /// Starts a member that its cluster expects, on an empty directory. Until then only its peer URL is
    /// known.
    pub fn join(
        &mut self,
        machine: Machine,
        members: &str,
        (name, peer_url, client_url): (&str, &str, &str),
    ) -> Result<(), String> {
        let awaited = self.all.keys().find_map(|other| {
            let (_, disk) = self.quorum_of(*other)?;
            let is_named = |member: &Member| member.peer_urls.iter().all(|url| members.contains(url));
            disk.members().iter().all(is_named).then_some(())?;
            let member =
                disk.members().into_iter().find(|one| one.peer_urls == [peer_url] && !one.is_started())?;
            let leader = self.raft_leader(disk.line)?;
            let (_, source) = self.running(disk.line).find(|(_, disk)| disk.member == leader)?;
            Some((*other, Disk { member: member.id, corruption: source.corruption, ..disk.clone() }))
        });
        let Some((other, disk)) = awaited else { return Err("no cluster expects it".into()) };
        if self.cut.contains(&machine) || self.cut.contains(&other) {
            return Err("cannot fetch cluster info from peer urls".into());
        }
        let named =
            Entry::Named { member: disk.member, name: name.to_owned(), client_url: client_url.to_owned() };
        self.put(machine, disk);
        self.append(other, named)
    }

    pub fn add_learner(&mut self, through: Machine, peer_url: &str) -> Result<(), String> {
        let (_, disk) = self.quorum_of(through).ok_or("no quorum")?;
        let (members, line) = (disk.members(), disk.line);
        if members.iter().any(|member| member.learner) {
            return Err("too many learner members in cluster".into());
        }
        if members.iter().any(|member| member.peer_urls.iter().any(|url| url == peer_url)) {
            return Err("Peer URLs already exists".into());
        }
        let up =
            self.running(line).filter(|(_, disk)| members.iter().any(|one| one.id == disk.member)).count();
        if up < members.len() {
            return Err("unhealthy cluster".into());
        }
        let member = MemberId(self.identifier());
        self.append(through, Entry::Added { member, peer_url: peer_url.to_owned(), learner: true })
    }

    /// etcd refuses to remove a member if too few running ones would be left.
    pub fn remove(&mut self, through: Machine, member: MemberId) -> Result<(), String> {
        let (_, disk) = self.quorum_of(through).ok_or("no quorum")?;
        let (members, line) = (disk.members(), disk.line);
        let Some(gone) = members.iter().find(|one| one.id == member) else { return Ok(()) };
        let rest: Vec<MemberId> =
            members.iter().filter(|one| !one.learner && one.id != member).map(|one| one.id).collect();
        let up = self.running(line).filter(|(_, disk)| rest.contains(&disk.member)).count();
        if !gone.learner && up < rest.len() / 2 + 1 {
            return Err("re-configuration failed due to not enough started members".into());
        }
        self.append(through, Entry::Removed(member))
    }
}
