//! The mark of a recovery of the quorum, as units publish it.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::MemberId;
use etcd_charm_ports::juju::UnitName;
use serde::{Deserialize, Serialize};

/// Which recovery a member belongs to: etcd itself cannot tell, since cluster and members keep their ids. As
/// text it is `2 etcd/0 8211f1d0f64f3269,91bc3c398fb3c146`: number, unit and the replaced members.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct RecoveryMark {
    /// One higher than that of any earlier recovery.
    pub number: u64,
    /// Where the quorum was recovered.
    pub unit: UnitName,
    /// Earlier members that must not serve again: all that its unit knew of, except its own. Whoever joins
    /// afterwards has a new id.
    pub replaces: BTreeSet<MemberId>,
}

impl fmt::Display for RecoveryMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let replaces: Vec<String> = self.replaces.iter().map(MemberId::to_string).collect();
        let text = format!("{} {} {}", self.number, self.unit, replaces.join(","));
        f.write_str(text.trim_end())
    }
}

impl FromStr for RecoveryMark {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<RecoveryMark> {
        let (number, rest) = text.split_once(' ').context("a mark is a number and a unit")?;
        let (unit, replaces) = rest.split_once(' ').unwrap_or((rest, ""));
        let ids = replaces.split(',').filter(|id| !id.is_empty());
        Ok(RecoveryMark {
            number: number.parse()?,
            unit: unit.parse()?,
            replaces: ids.map(|id| Ok(id.parse()?)).collect::<Result<_>>()?,
        })
    }
}

impl From<RecoveryMark> for String {
    fn from(mark: RecoveryMark) -> String {
        mark.to_string()
    }
}

impl TryFrom<String> for RecoveryMark {
    type Error = anyhow::Error;

    fn try_from(text: String) -> Result<RecoveryMark> {
        text.parse()
    }
}
