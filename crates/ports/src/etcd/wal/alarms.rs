//! Raises alarms through the log of a member that has not started yet.

use std::io::Result;
use std::path::Path;

use prost::Message as _;

use super::append;
use super::log::{ENTRY, Log, STATE, last_file};
use crate::etcd::member::{Alarm, AlarmKind};
use crate::etcd::records::{AlarmChange, AlarmEntry, Entry, State, odd};

/// `AlarmRequest.ACTIVATE` in etcd's `rpc.proto`.
const ACTIVATE: u64 = 1;

/// Appends these alarms to the log in `directory` as committed entries, which the member applies before it serves a
/// client. It must be the only member of its cluster, with all of its log committed, and its server must not be running.
pub fn raise_at_start(directory: &Path, alarms: impl Iterator<Item = Alarm>) -> Result<()> {
    let (path, first) = last_file(directory)?;
    let mut log = Log::new(first).read(&path)?;
    let State { term, vote, mut commit } = log.state.take().ok_or_else(|| odd("it has no state"))?;
    if log.last > commit {
        return Err(odd("it has entries that are not committed"));
    }
    let mut frames = Vec::new();
    for alarm in alarms {
        commit += 1;
        let entry = Entry { term, index: commit, request: Some(request(commit, alarm)), ..Entry::default() };
        frames.extend(log.next_frame(ENTRY, &entry));
    }
    frames.extend(log.next_frame(STATE, &State { term, vote, commit }));
    append(&path, log.end, &frames)
}

fn request(id: u64, alarm: Alarm) -> Vec<u8> {
    let kind = match alarm.kind {
        AlarmKind::NoSpace => 1,
        AlarmKind::Corrupt => 2,
    };
    let member = alarm.member.map_or(0, |member| member.0);
    AlarmEntry { id, change: Some(AlarmChange { action: ACTIVATE, member, kind }) }.encode_to_vec()
}
