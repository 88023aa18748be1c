//! The imitated Juju versions, and every difference between them that the rest of the program asks about. Where
//! an earlier patch is harsher to charms than the imitated one, its behavior is kept.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum JujuVersion {
    #[serde(rename = "2.9")]
    V2_9,
    #[default]
    #[serde(rename = "3.6")]
    V3_6,
    #[serde(rename = "4.0")]
    V4_0,
}

impl JujuVersion {
    /// The agent version, as in `JUJU_VERSION`.
    pub fn agent(self) -> &'static str {
        match self {
            Self::V2_9 => "2.9.52",
            Self::V3_6 => "3.6.31",
            Self::V4_0 => "4.0.18",
        }
    }

    /// The short name, as on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::V2_9 => "2.9",
            Self::V3_6 => "3.6",
            Self::V4_0 => "4.0",
        }
    }

    /// Whether Juju has dropped the command with this name by this version.
    pub fn has_dropped_command(self, name: &str) -> bool {
        match name {
            "add-relation" | "attach" | "cancel-action" | "run-action" | "show-action-output"
            | "show-status" | "upgrade-charm" => self > Self::V2_9,
            "wait-for" => self == Self::V4_0,
            _ => false,
        }
    }

    /// leader-get, leader-set and leader-settings-changed exist.
    pub fn has_leader_settings(self) -> bool {
        self < Self::V4_0
    }

    /// The agent writes `private-address` into databags, and a charm may overwrite the address keys.
    pub fn has_private_address(self) -> bool {
        self < Self::V4_0
    }

    /// Action results are `return-code`, `stdout`, `stderr` (before: `Code`, `Stdout`, `Stderr`).
    pub fn has_lowercase_results(self) -> bool {
        self > Self::V2_9
    }

    /// `relation-get KEY APPLICATION` works without `--app`.
    pub fn relation_get_takes_bare_application(self) -> bool {
        self == Self::V2_9
    }

    /// relation-ids omits relations that are being removed and have no members left.
    pub fn hides_broken_relations(self) -> bool {
        self > Self::V2_9
    }

    /// Peer relations come last when relations are removed or examined.
    pub fn peers_last(self) -> bool {
        self > Self::V2_9
    }

    /// The remaining units are notified when one of their peers was removed (Juju 4.0 does not: a known bug).
    pub fn tells_peers_of_removal(self) -> bool {
        self < Self::V4_0
    }

    /// The controller's message when a hook has written to a relation that it does not know (any more).
    pub fn unknown_relation_text(self) -> &'static str {
        if self == Self::V4_0 { "relation not found" } else { "permission denied" }
    }

    /// A unit that is not the leader may not read its own application's databag on a relation with another
    /// application.
    pub fn hides_own_app_bag_from_followers(self) -> bool {
        self < Self::V4_0
    }

    /// opened-ports includes the requests of the same hook.
    pub fn lists_pending_ports(self) -> bool {
        self > Self::V2_9
    }

    /// The action as which a command of `exec` runs.
    pub fn exec_action(self) -> &'static str {
        if self == Self::V2_9 { "juju-run" } else { "juju-exec" }
    }

    /// Secrets exist.
    pub fn has_secrets(self) -> bool {
        self > Self::V2_9
    }

    /// A hook that adds a secret and removes it again is rejected when it ends, as in Juju 4.0.5.
    pub fn refuses_removal_of_new_secret(self) -> bool {
        self == Self::V4_0
    }

    /// A reader runs secret-changed for every revision after the first, even if it already tracks that revision.
    pub fn announces_tracked_revision(self) -> bool {
        self < Self::V4_0
    }

    /// The controller looks for revisions without a reader even after a refresh that finds no newer revision.
    pub fn finds_obsolete_revisions_on_every_refresh(self) -> bool {
        self == Self::V4_0
    }

    /// The controller pins a reader to a revision before it checks whether the secret was granted.
    pub fn tracks_refused_secret_reads(self) -> bool {
        self == Self::V4_0
    }

    /// `config --reset` runs config-changed (Juju 4.0 does not: a known bug).
    pub fn announces_config_reset(self) -> bool {
        self < Self::V4_0
    }

    /// The controller forgets the location of a block device that has vanished from its machine.
    pub fn notices_missing_devices(self) -> bool {
        self < Self::V4_0
    }

    /// Action parameters missing from the schema are rejected unless the schema allows them.
    pub fn refuses_extra_parameters(self) -> bool {
        self == Self::V4_0
    }
}

impl FromStr for JujuVersion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "2.9" | "2.9.52" => Ok(Self::V2_9),
            "3.6" | "3.6.31" | "3" => Ok(Self::V3_6),
            "4.0" | "4.0.18" | "4" => Ok(Self::V4_0),
            _ => Err(format!("cannot imitate Juju {text:?}: supported versions are 2.9, 3.6 and 4.0")),
        }
    }
}

impl std::fmt::Display for JujuVersion {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(self.name())
    }
}
