//! Files that are deleted under a running server. No planned stop may end that server, and the data must survive.

use proptest::prelude::*;

use super::model::Model;
use super::raft::Machine;
use super::{Op, deployed, diverging, explore, settling, verdict};
use crate::world::Deleted;

pub(super) const FILES: [Deleted; 3] = [Deleted::Database, Deleted::Log, Deleted::RaftSnapshot];

impl Model {
    pub fn delete(&mut self, number: Machine, files: Deleted) {
        if let Some(server) = self.servers.all.get_mut(&number).filter(|server| server.runs) {
            server.deleted = Some(files);
        }
    }
}

#[test]
fn deleted_files_cost_no_data() {
    let delete = (0..3usize, prop::sample::select(&FILES[..])).prop_map(|(at, files)| Op::Delete(at, files));
    let ops = (delete, prop::collection::vec(diverging::routine(), 0..20))
        .prop_map(|(first, rest)| [vec![first], rest].concat());
    explore(15, 1..5usize, ops);
}

#[test]
fn hooks_alone_replace_deleted_files_beside_a_healthy_quorum() {
    for files in FILES {
        let mut model = deployed(3);
        (0..3).for_each(|unit| model.delete(unit, files));
        settling::run_hooks(&mut model);
        assert_eq!(verdict(&model), Ok(()), "{files}");
        assert!(model.servers.all.values().all(|server| server.deleted.is_none()), "{files}");
    }
}
