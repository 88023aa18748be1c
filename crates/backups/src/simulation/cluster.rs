//! The model of etcd, which remembers every state that any cluster ever had, and when.

use etcd_charm_ports::etcd::ClusterId;

/// An index into [`Etcd::states`]. Two states with the same revision are still different data.
pub type State = usize;

pub struct Origin {
    pub revision: i64,
    /// The state that one write has turned into this one; none after a restore or a recovery.
    pub before: Option<State>,
    pub at_ms: u64,
    /// How many restores and recoveries came before it.
    pub era: u32,
}

/// A time in which a cluster had a state. One that is set back has a state twice.
pub struct Spell {
    pub state: State,
    pub from_ms: u64,
    pub to_ms: u64,
}

pub struct Cluster {
    pub id: ClusterId,
    pub era: u32,
    /// Its states so far, one for each revision from `first` on.
    pub line: Vec<State>,
    pub first: i64,
    pub compacted: i64,
    pub voters: usize,
    pub leader: usize,
    /// Changes whenever its servers are restarted, which ends all watches.
    pub starts: u32,
    spell: usize,
}

impl Cluster {
    pub fn revision(&self) -> i64 {
        self.first + self.line.len() as i64 - 1
    }

    pub fn present(&self) -> State {
        *self.line.last().unwrap()
    }

    /// The state that a watch shows for this revision.
    pub fn at(&self, revision: i64) -> Option<State> {
        (revision >= self.compacted).then(|| self.line.get((revision - self.first) as usize).copied())?
    }
}

#[derive(Default)]
pub struct Etcd {
    pub states: Vec<Origin>,
    pub spells: Vec<Spell>,
    /// The states whose last write is too large to be recorded.
    pub huge: Vec<State>,
    /// The last is the application's. Earlier ones may still run, where no hook has stopped them.
    pub clusters: Vec<Cluster>,
}

impl Etcd {
    pub fn living(&self) -> &Cluster {
        self.clusters.last().unwrap()
    }

    /// Starts the next era, at a revision above all earlier ones.
    pub fn found(&mut self, id: ClusterId, voters: usize, leader: usize, now_ms: u64) {
        let era = self.clusters.len() as u32;
        let first = 1 + i64::from(era) * 1_000_000_000;
        let state = self.states.len();
        self.states.push(Origin { revision: first, before: None, at_ms: now_ms, era });
        self.spells.push(Spell { state, from_ms: now_ms, to_ms: u64::MAX });
        let (line, spell) = (vec![state], self.spells.len() - 1);
        self.clusters.push(Cluster {
            id,
            era,
            line,
            first,
            compacted: first,
            voters,
            leader,
            starts: 0,
            spell,
        });
    }

    pub fn write(&mut self, cluster: usize, now_ms: u64) {
        let own = &mut self.clusters[cluster];
        let (revision, before) = (own.revision() + 1, Some(own.present()));
        own.line.push(self.states.len());
        self.states.push(Origin { revision, before, at_ms: now_ms, era: own.era });
        self.begin_spell(cluster, now_ms);
    }

    /// The living cluster gets the data that it had at this revision.
    pub fn set_back(&mut self, revision: i64, now_ms: u64) {
        let own = self.clusters.last_mut().unwrap();
        own.line.truncate((revision - own.first + 1).max(1) as usize);
        (own.compacted, own.starts) = (own.compacted.min(own.revision()), own.starts + 1);
        self.begin_spell(self.clusters.len() - 1, now_ms);
    }

    /// No member of this cluster is left.
    pub fn end(&mut self, cluster: usize, now_ms: u64) {
        let spell = &mut self.spells[self.clusters[cluster].spell];
        spell.to_ms = spell.to_ms.min(now_ms);
    }

    fn begin_spell(&mut self, cluster: usize, now_ms: u64) {
        self.end(cluster, now_ms);
        self.clusters[cluster].spell = self.spells.len();
        self.spells.push(Spell { state: self.clusters[cluster].present(), from_ms: now_ms, to_ms: u64::MAX });
    }
}
