//! The model of etcd, which remembers every state that any cluster ever had, and when.

use std::cell::Cell;

use etcd_charm_ports::etcd::ClusterId;

use crate::time::Timestamp;

/// An index into [`Etcd::states`]. Two states with the same revision are still different data.
pub type State = usize;

#[derive(Clone)]
pub struct Origin {
    pub revision: i64,
    /// The state that one write has turned into this one; none after a restore or a recovery.
    pub before: Option<State>,
    pub at: Timestamp,
    /// How many restores and recoveries came before it.
    pub era: u32,
    /// Only a diverged member has had this state.
    pub is_diverged: bool,
}

/// A time in which a cluster had a state. One that is set back has a state twice.
#[derive(Clone)]
pub struct Spell {
    pub state: State,
    pub from: Timestamp,
    pub to: Timestamp,
}

#[derive(Clone)]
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

/// A member of the living cluster that has missed writes, so that it gives later writes other revisions.
#[derive(Clone)]
pub struct Diverged {
    pub unit: usize,
    /// The cluster as this member shows it.
    pub view: Cluster,
    /// A comparison has named this member in etcd, where hooks and all services read it.
    pub is_reported: Cell<bool>,
}

#[derive(Clone, Default)]
pub struct Etcd {
    pub states: Vec<Origin>,
    pub spells: Vec<Spell>,
    /// The states whose last write is too large to be recorded.
    pub huge: Vec<State>,
    /// The last is the application's. Earlier ones may still run, where no hook has stopped them.
    pub clusters: Vec<Cluster>,
    pub diverged: Option<Diverged>,
}

impl Etcd {
    pub fn living(&self) -> &Cluster {
        self.clusters.last().unwrap()
    }

    /// Whether the living cluster's present state has come of this one.
    pub fn is_living(&self, state: State) -> bool {
        self.living().line.binary_search(&state).is_ok()
    }

    /// When a state stopped being the application's: a later era replaces it even if its cluster goes on.
    pub fn replaced_at(&self, spell: &Spell) -> Timestamp {
        match self.clusters.get(self.states[spell.state].era as usize + 1) {
            Some(next) => spell.to.min(self.states[next.line[0]].at),
            None => spell.to,
        }
    }

    /// Starts the next era, at a revision above all earlier ones.
    pub fn found(&mut self, id: ClusterId, voters: usize, leader: usize, now: Timestamp) {
        let era = self.clusters.len() as u32;
        let first = 1 + i64::from(era) * 1_000_000_000;
        let state = self.states.len();
        self.states.push(Origin { revision: first, before: None, at: now, era, is_diverged: false });
        self.spells.push(Spell { state, from: now, to: Timestamp::MAX });
        let line = vec![state];
        let spell = self.spells.len() - 1;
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

    pub fn write(&mut self, cluster: usize, now: Timestamp) {
        let own = &mut self.clusters[cluster];
        let revision = own.revision() + 1;
        let before = Some(own.present());
        own.line.push(self.states.len());
        self.states.push(Origin { revision, before, at: now, era: own.era, is_diverged: false });
        if let Some(Diverged { view, .. }) = &mut self.diverged
            && view.era == own.era
        {
            let before = Some(view.present());
            view.line.push(self.states.len());
            self.states.push(Origin {
                revision: view.revision(),
                before,
                at: now,
                era: view.era,
                is_diverged: true,
            });
        }
        self.begin_spell(cluster, now);
    }

    /// The living cluster gets so many writes, which this unit's member does not apply.
    pub fn miss_writes(&mut self, unit: usize, writes: usize, now: Timestamp) {
        let view = self.living().clone();
        for _ in 0..writes {
            self.write(self.clusters.len() - 1, now);
        }
        self.diverged = Some(Diverged { unit, view, is_reported: Cell::new(false) });
    }

    pub fn is_diverged(&self, unit: usize) -> bool {
        self.diverged.as_ref().is_some_and(|diverged| diverged.unit == unit)
    }

    pub fn is_reported(&self, unit: usize) -> bool {
        self.diverged.as_ref().is_some_and(|diverged| diverged.unit == unit && diverged.is_reported.get())
    }

    pub fn compact(&mut self) {
        let diverged = self.diverged.as_mut().map(|diverged| &mut diverged.view);
        for cluster in self.clusters.last_mut().into_iter().chain(diverged) {
            cluster.compacted = cluster.revision();
        }
    }

    /// The living cluster gets the data that it had at this revision.
    pub fn set_back(&mut self, revision: i64, now: Timestamp) {
        let own = self.clusters.last_mut().unwrap();
        own.line.truncate((revision - own.first + 1).max(1) as usize);
        own.compacted = own.compacted.min(own.revision());
        own.starts += 1;
        self.begin_spell(self.clusters.len() - 1, now);
    }

    /// No member of this cluster is left.
    pub fn end(&mut self, cluster: usize, now: Timestamp) {
        let spell = &mut self.spells[self.clusters[cluster].spell];
        spell.to = spell.to.min(now);
    }

    fn begin_spell(&mut self, cluster: usize, now: Timestamp) {
        self.end(cluster, now);
        self.clusters[cluster].spell = self.spells.len();
        self.spells.push(Spell { state: self.clusters[cluster].present(), from: now, to: Timestamp::MAX });
    }
}
