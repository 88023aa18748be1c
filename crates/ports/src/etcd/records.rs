//! The protobuf messages in etcd's files, with the fields that the charm uses. The same from 3.4 to 3.7.
//!
//! Fields are `required` where etcd writes them even if they are zero.

use std::io::{Error, ErrorKind, Result};

use prost::Message;

/// The error for a log that the charm cannot read.
pub(super) fn odd(why: &str) -> Error {
    Error::new(ErrorKind::InvalidData, format!("the write-ahead log is not in the expected format: {why}"))
}

/// Reads one message.
pub(super) fn decode<T: Message + Default>(bytes: &[u8]) -> Result<T> {
    T::decode(bytes).map_err(|error| odd(&error.to_string()))
}

/// `walpb.Record`: the content of a frame in the log.
#[derive(Message)]
pub(super) struct Record {
    #[prost(uint64, required, tag = 1)]
    pub kind: u64,
    #[prost(uint32, required, tag = 2)]
    pub sum: u32,
    #[prost(bytes = "vec", tag = 3)]
    pub data: Vec<u8>,
}

/// `raftpb.Entry`; its kind is 0 unless it changes the members.
#[derive(Message)]
pub(super) struct Entry {
    #[prost(uint64, required, tag = 1)]
    pub kind: u64,
    #[prost(uint64, required, tag = 2)]
    pub term: u64,
    #[prost(uint64, required, tag = 3)]
    pub index: u64,
    #[prost(bytes = "vec", optional, tag = 4)]
    pub request: Option<Vec<u8>>,
}

/// `raftpb.HardState`.
#[derive(Message)]
pub(super) struct State {
    #[prost(uint64, required, tag = 1)]
    pub term: u64,
    #[prost(uint64, required, tag = 2)]
    pub vote: u64,
    #[prost(uint64, required, tag = 3)]
    pub commit: u64,
}

/// `walpb.Snapshot` (index, term), `etcdserverpb.Metadata` (member, cluster) and `etcdserverpb.AlarmMember`
/// (member, kind of alarm).
#[derive(Message)]
pub(super) struct Numbers {
    #[prost(uint64, required, tag = 1)]
    pub first: u64,
    #[prost(uint64, required, tag = 2)]
    pub second: u64,
}

/// `etcdserverpb.Request`, to the old store. Read as this, an `InternalRaftRequest` has such a request in place
/// of the method.
#[derive(Message)]
pub(super) struct Request {
    #[prost(bytes = "vec", optional, tag = 2)]
    pub method: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = 3)]
    pub path: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = 4)]
    pub value: Option<Vec<u8>>,
    #[prost(message, optional, tag = 1300)]
    pub version_set: Option<Bytes>,
}

/// `etcdserverpb.InternalRaftRequest` for an alarm. Without a header, etcd needs an ID other than 0.
#[derive(Message)]
pub(super) struct AlarmEntry {
    #[prost(uint64, tag = 1)]
    pub id: u64,
    #[prost(message, optional, tag = 10)]
    pub change: Option<AlarmChange>,
}

/// `etcdserverpb.AlarmRequest`.
#[derive(Message)]
pub(super) struct AlarmChange {
    #[prost(uint64, tag = 1)]
    pub action: u64,
    #[prost(uint64, tag = 2)]
    pub member: u64,
    #[prost(uint64, tag = 3)]
    pub kind: u64,
}

/// `raftpb.Snapshot` (the old store) and `membershippb.ClusterVersionSetRequest` (the version).
#[derive(Message)]
pub(super) struct Bytes {
    #[prost(bytes = "vec", optional, tag = 1)]
    pub first: Option<Vec<u8>>,
}

/// `snappb.Snapshot`: the file of a raft snapshot.
#[derive(Message)]
pub(super) struct SnapshotFile {
    #[prost(message, optional, tag = 2)]
    pub snapshot: Option<Bytes>,
}

/// `mvccpb.KeyValue`.
#[derive(Message)]
pub(super) struct KeyValue {
    #[prost(bytes = "vec", optional, tag = 1)]
    pub key: Option<Vec<u8>>,
    #[prost(int64, tag = 2)]
    pub created: i64,
    #[prost(int64, tag = 3)]
    pub revision: i64,
    #[prost(int64, tag = 4)]
    pub version: i64,
    #[prost(bytes = "vec", tag = 5)]
    pub value: Vec<u8>,
    #[prost(int64, tag = 6)]
    pub lease: i64,
}

/// `leasepb.Lease`.
#[derive(Message)]
pub(super) struct Lease {
    #[prost(int64, tag = 1)]
    pub id: i64,
    #[prost(int64, tag = 2)]
    pub ttl_s: i64,
}

/// `authpb.User`.
#[derive(Message)]
pub(super) struct User {
    #[prost(bytes = "vec", tag = 2)]
    pub password: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = 3)]
    pub roles: Vec<Vec<u8>>,
}
