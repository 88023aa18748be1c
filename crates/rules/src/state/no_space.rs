//! What this unit's hooks have done about a NOSPACE alarm.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Times are Unix times, in seconds. Each is saved after its step, so the next hook repeats an interrupted step.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NoSpaceRecord {
    /// When a hook last tried to compact the database.
    pub compacted_s: Option<u64>,
    /// When a hook last tried to defragment this unit's member.
    pub defragmented_s: Option<u64>,
    /// How much of the database was in use before that attempt.
    pub in_use_before_defrag_bytes: Option<u64>,
    /// When a hook last disarmed the alarm.
    pub disarmed_s: Option<u64>,
    /// Since when each unhealthy member has delayed a restart for a larger quota, by member name.
    pub unhealthy_since_s: BTreeMap<String, u64>,
}
