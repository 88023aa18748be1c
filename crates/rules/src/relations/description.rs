//! What an endpoint's file says about it. Everything that reads relations follows from this.

/// An endpoint other than the peer relation's.
#[derive(Debug)]
pub struct Description {
    /// Its name in `metadata.yaml`.
    pub name: &'static str,
    /// The section that lists it there.
    pub role: Role,
    /// What is read of each relation, beside this unit's databag and the other application's name. Each costs
    /// hook tool calls.
    pub reads: &'static [Part],
    /// Where the other side gets its client pair, if it connects to etcd.
    pub credentials: Option<PairIn>,
}

/// Which side of an interface this charm is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Any number of applications may be related.
    Provides,
    /// Only the newest relation counts, so that one application can replace another. If that cannot be read,
    /// an earlier one does not stand in for it.
    Requires,
}

/// Something that Juju can be asked about a relation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Where the other side reaches this unit.
    Ingress,
    /// The databags of its units.
    TheirUnits,
    /// Its application's databag.
    TheirApplication,
    /// This application's databag; only the leader may read it.
    OwnApplication,
}

/// The place of a client pair in this unit's databag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PairIn {
    /// The keys `client_cert` and `client_key`.
    Keys,
    /// The request to a monitoring charm.
    Request,
}
