//! What Juju asked for: the name of a hook or action, as one [`Event`].
//!
//! Most hooks mean the same: observe the world and bring it closer to what it should be. Only what the world
//! itself does not show is distinguished here.

use etcd_charm_ports::juju::Context;

use crate::waking::WakeReason;

/// What this run is about.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Event {
    /// Observe everything and do what is missing. Carries the hook's name for the log.
    Look(String),
    /// The charm or one of its resources was replaced, so attached files may be new.
    #[display("upgrade-charm")]
    Upgraded,
    /// Storage is being detached from this unit, whether or not the unit stays. Carries the hook's name.
    Detaching(String),
    /// The regular check. It must be cheap, since usually nothing has changed.
    #[display("update-status")]
    UpdateStatus,
    /// The waking service has started the regular check, which is then always a full one.
    #[display("woken run ({_0})")]
    Woken(WakeReason),
    /// This unit is being removed from the application; its machine may vanish after this hook.
    Leaving(LeavingHook),
    /// The unit has left, and this is its last hook: no later one can need its member.
    #[display("remove")]
    Removed,
    /// No consumer reads one revision of a secret any more.
    #[display("secret-remove")]
    UnusedSecretRevision,
    /// The operator is about to upgrade this machine's Ubuntu.
    #[display("pre-series-upgrade")]
    BeforeSeriesUpgrade,
    /// That upgrade is complete.
    #[display("post-series-upgrade")]
    AfterSeriesUpgrade,
    /// An operator's action, by name.
    #[display("action {_0}")]
    Action(String),
    /// A hook that has no meaning for this charm.
    Nothing(String),
}

/// A hook of a unit that is being removed.
#[derive(Debug, Clone, PartialEq, Eq, strum::Display, strum::EnumString)]
pub enum LeavingHook {
    /// A unit departs from the peer relation.
    #[strum(serialize = "cluster-relation-departed")]
    PeerDeparted,
    /// Its storage is about to be detached.
    #[strum(serialize = "data-storage-detaching")]
    Detaching,
    /// The last one in which the charm asks Juju or etcd anything.
    #[strum(serialize = "stop")]
    Stop,
    /// Any other, with its name for the log.
    #[strum(default)]
    Other(String),
}

impl Event {
    /// The event of this run: from the dispatch path if Juju gave one (2.8 and later always do), otherwise
    /// from the name by which the program was called. Source: Juju's dispatch rules for charms.
    pub fn of(context: &Context) -> Event {
        if let Some(action) = &context.action_name {
            return Event::Action(action.clone());
        }
        if let Some(reason) = context.wake_reason.as_ref().and_then(|reason| reason.parse().ok()) {
            return Event::Woken(reason);
        }
        let departing = context.relation.as_ref().and_then(|relation| relation.departing_unit.as_ref());
        Event::parse(&context.hook, departing == Some(&context.unit))
    }

    /// `path` is `hooks/NAME`, `actions/NAME` or a bare hook name; `departing` says that Juju named this very
    /// unit as the departing one.
    fn parse(path: &str, departing: bool) -> Event {
        if let Some(action) = path.strip_prefix("actions/") {
            return Event::Action(action.to_owned());
        }
        let name = path.strip_prefix("hooks/").unwrap_or(path);
        match name {
            _ if departing || name == "stop" => Event::Leaving(name.into()),
            "update-status" => Event::UpdateStatus,
            _ if LeavingHook::from(name) == LeavingHook::Detaching => Event::Detaching(name.to_owned()),
            "upgrade-charm" => Event::Upgraded,
            "pre-series-upgrade" => Event::BeforeSeriesUpgrade,
            "post-series-upgrade" => Event::AfterSeriesUpgrade,
            "remove" => Event::Removed,
            "secret-remove" => Event::UnusedSecretRevision,
            "collect-metrics" | "meter-status-changed" | "" => Event::Nothing(name.to_owned()),
            _ => Event::Look(name.to_owned()),
        }
    }

    /// Whether this is the regular check, from Juju or from the waking service.
    pub fn is_check(&self) -> bool {
        matches!(self, Event::UpdateStatus | Event::Woken(_))
    }

    /// Whether this unit is being removed.
    pub fn is_leaving(&self) -> bool {
        matches!(self, Event::Leaving(_))
    }

    /// Whether this hook is about a relation, as most hooks of a unit's life are.
    pub fn is_about_relation(&self) -> bool {
        matches!(self, Event::Look(name) if name.contains("-relation-"))
    }

    /// Whether a secret that this unit has read has a new revision.
    pub fn is_secret_changed(&self) -> bool {
        matches!(self, Event::Look(name) if name == "secret-changed")
    }

    /// The same hook, on a unit that turns out to be leaving.
    pub fn while_leaving(&self) -> Event {
        Event::Leaving(self.to_string().as_str().into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_call_becomes_its_event() {
        let cases = [
            ("hooks/install", false, Event::Look("install".into())),
            ("install", false, Event::Look("install".into())),
            ("hooks/update-status", false, Event::UpdateStatus),
            ("hooks/upgrade-charm", false, Event::Upgraded),
            ("hooks/data-storage-attached", false, Event::Look("data-storage-attached".into())),
            ("hooks/data-storage-detaching", false, Event::Detaching("data-storage-detaching".into())),
            ("hooks/stop", false, Event::Leaving(LeavingHook::Stop)),
            ("hooks/remove", false, Event::Removed),
            ("hooks/secret-remove", false, Event::UnusedSecretRevision),
            ("hooks/cluster-relation-departed", false, Event::Look("cluster-relation-departed".into())),
            ("hooks/cluster-relation-departed", true, Event::Leaving(LeavingHook::PeerDeparted)),
            ("hooks/db-relation-departed", true, Event::Leaving("db-relation-departed".into())),
            ("hooks/prometheus-relation-joined", false, Event::Look("prometheus-relation-joined".into())),
            ("hooks/db-relation-joined", false, Event::Look("db-relation-joined".into())),
            ("actions/health", false, Event::Action("health".into())),
            ("", false, Event::Nothing("".into())),
            ("hooks/some-future-hook", false, Event::Look("some-future-hook".into())),
        ];
        for (path, departing, expected) in cases {
            assert_eq!(Event::parse(path, departing), expected, "{path} departing={departing}");
        }
    }
}
