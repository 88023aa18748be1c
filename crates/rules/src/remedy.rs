//! What a status or an action's answer tells an operator to do. The words are made from these types, so the operator in
//! the generated sequences, who follows the types, does what a person would read.

use std::collections::BTreeSet;
use std::fmt::Display;

use etcd_charm_ports::juju::UnitName;

use crate::reason::{Reason, Short};

/// One thing to do. A unit is a `String` where it may be a member that has none.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[allow(missing_docs, reason = "the words show what each one is")]
pub enum Remedy {
    #[display("see the status of {_0}")]
    SeeStatus(String),
    #[display("see juju exec --unit {unit} -- journalctl -u {service} -n 50")]
    SeeLog { unit: UnitName, service: &'static str },
    #[display("check its firewall")]
    CheckFirewall(String),
    #[display("check that no firewall blocks {} between the units", ports(_0))]
    OpenPorts(Vec<u16>),
    #[display("check the units' certificates and clocks")]
    CheckCertificates,
    #[display(
        "the likely cause is a source address that the certificates lack: add the machines' source addresses to extra_sans"
    )]
    AddSourceAddresses,
    #[display("check the disk and the network of {_0}")]
    CheckSpeed(String),
    #[display("check the network and the firewalls between them")]
    CheckLink,
    #[display("check the machine of {_0}")]
    CheckMachine(String),
    #[display("start its machine if it is off")]
    StartMachine(UnitName),
    #[display("juju run {_0} resume")]
    Resume(UnitName),
    #[display("juju upgrade-machine {machine} complete")]
    CompleteUpgrade { machine: String },
    #[display("correct the option")]
    CorrectOption,
    #[display("fix the cause and run juju run {_0} retry-change")]
    RetryChange(UnitName),
    #[display(
        "on any unit, run etcdctl --user root user add {user} --no-password, then etcdctl --user root user grant-role {user} root"
    )]
    GrantRoot { user: String },
    #[display("remove this unit and add another")]
    ReplaceUnit(UnitName),
    /// The new unit gets its data from the running server.
    #[display("replace this unit: juju add-unit {}, and once that is active, juju remove-unit {_0}", _0.application())]
    HandOver(UnitName),
    /// Without force, a unit that is alive after all hands its data over first.
    #[display("remove that unit")]
    Remove(UnitName),
    #[display("juju remove-unit --force {}", joined(_0, " "))]
    RemoveByForce(Vec<String>),
    /// Without parameters the action changes nothing, and says how to go on.
    #[display("run the recover-quorum action on {_0}")]
    Recover(UnitName),
    #[display("run the recover-quorum action on the surviving unit with the latest data")]
    RecoverOnBest,
    #[display("run the action on {unit} again with confirm=true{}", given_up(without))]
    ConfirmRecovery { unit: UnitName, without: BTreeSet<UnitName> },
    /// The action `recover-quorum` names a better unit for itself.
    #[display("run recover-quorum on {_0}")]
    RecoverThere(UnitName),
    /// The other units are not active while a departing member still counts, or while they wait for its data.
    #[display("once all remaining units are active, juju resolved --no-retry {_0}")]
    SkipLastHook(UnitName),
    #[display("run this action again")]
    RunAgain,
    #[display("run the restore action on the leader")]
    Restore,
    #[display("run the alarm-disarm action here")]
    Disarm,
    /// The old members may then answer reads with discarded data.
    #[display("juju run {_0} alarm-disarm")]
    LiftHold(UnitName),
    /// That action compares the members' data.
    #[display("juju run {_0} checkup --wait=30m")]
    Checkup(UnitName),
    #[display("juju run {_0} replace-data --wait=30m")]
    ReplaceData(String),
    #[display(
        "save a snapshot of each unit, and run replace-data force=true on a unit whose data you want \
        to discard"
    )]
    ChooseData,
    /// For members that disagree and have no quorum.
    #[display("if no other member can return, run recover-quorum on the unit whose data you want to keep")]
    ChooseSurvivor,
    /// etcd skips its startup check against a peer that has compacted since.
    #[display("juju run {_0} compact --wait=30m")]
    Compact(String),
    #[display("juju run {} pause force=true", joined(_0, " "))]
    ForcePause(Vec<UnitName>),
    /// A departing unit cannot publish a failed startup check, and its failed hook hides its status.
    #[display(
        "if juju run {} health shows that a data inconsistency keeps {} from starting, {then}",
        joined(units, " "),
        some_of(units, *needed)
    )]
    IfInconsistent { units: Vec<UnitName>, needed: usize, then: Advice },
    /// Only the operator can find out whether these units' machines will return. `they_are` names them, with its verb.
    #[display("if {they_are} lost for good, {then}")]
    IfLost { units: Vec<String>, they_are: String, then: Advice },
    /// The price of a command, which an operator pays only if these units' data can no longer serve.
    #[display("to discard data that only {} {}, {then}", joined(units, " and "), if units.len() == 1 { "has" } else { "have" })]
    GivingUp { units: Vec<UnitName>, then: Advice },
}

impl Remedy {
    /// `if etcd/1 is lost for good, …`.
    pub fn if_lost(unit: &UnitName, then: impl Into<Advice>) -> Remedy {
        Remedy::IfLost { units: vec![unit.to_string()], they_are: format!("{unit} is"), then: then.into() }
    }

    /// `to give up data that only etcd/1 has, …`.
    pub fn giving_up<'a>(units: impl IntoIterator<Item = &'a UnitName>, then: impl Into<Advice>) -> Remedy {
        Remedy::GivingUp { units: units.into_iter().cloned().collect(), then: then.into() }
    }

    /// `juju remove-unit --force etcd/1`.
    pub fn remove_by_force(unit: &UnitName) -> Remedy {
        Remedy::RemoveByForce(vec![unit.to_string()])
    }
}

/// These items, with `separator` between them.
pub(crate) fn joined(items: impl IntoIterator<Item = impl Display>, separator: &str) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(separator)
}

fn ports(numbers: &[u16]) -> String {
    format!("{} {}", if numbers.len() == 1 { "port" } else { "ports" }, joined(numbers, " and "))
}

fn some_of(units: &[UnitName], count: usize) -> String {
    if count == units.len() { joined(units, " and ") } else { format!("at least {count} of them") }
}

fn given_up(units: &BTreeSet<UnitName>) -> String {
    if units.is_empty() { String::new() } else { format!(" without={}", joined(units, ",")) }
}

/// A text, and the remedies that it names. A remedy gets in only together with its words.
#[derive(Debug, Clone, Default, PartialEq, Eq, derive_more::Display, derive_more::Deref)]
#[display("{text}")]
pub struct Advice {
    #[deref(forward)]
    text: String,
    remedies: Vec<Remedy>,
}

impl Advice {
    /// The remedies, in the order of the text.
    pub fn remedies(&self) -> &[Remedy] {
        &self.remedies
    }

    /// The short form for unusable data with this advice. Only a recovery, which previews before it acts, and a
    /// restore that is the last resort are named without their details.
    pub(crate) fn short(&self, cause: &str) -> Short {
        let short = Short::new(cause);
        match self.remedies.first() {
            Some(Remedy::Restore) => short.then("only a restore can help: run the health action"),
            Some(Remedy::Recover(unit)) => short.then(format!("run recover-quorum on {unit}")),
            _ => short,
        }
    }

    /// These parts, each once, with semicolons between them.
    pub(crate) fn list(parts: impl IntoIterator<Item = Advice>) -> Advice {
        let parts = etcd_charm_ports::lists::distinct(Vec::from_iter(parts), PartialEq::eq);
        Advice::compose(|whole| joined(parts.into_iter().map(|part| whole.quote(part)), "; "))
    }

    /// For `advise!`: `write` returns the text, and quotes each part of it.
    pub(crate) fn compose(write: impl FnOnce(&mut Advice) -> String) -> Advice {
        let mut whole = Advice::default();
        whole.text = write(&mut whole);
        whole
    }

    /// For `advise!`: takes over the remedies of a part, and returns its words.
    pub(crate) fn quote(&mut self, part: impl Into<Advice>) -> String {
        let part = part.into();
        self.remedies.extend(part.remedies);
        part.text
    }
}

impl From<Remedy> for Advice {
    fn from(remedy: Remedy) -> Advice {
        Advice { text: remedy.to_string(), remedies: vec![remedy] }
    }
}

impl From<Reason> for Advice {
    fn from(reason: Reason) -> Advice {
        let remedies = reason.advice().into_iter().flat_map(Advice::remedies).cloned().collect();
        Advice { text: reason.to_string(), remedies }
    }
}

/// Words that name no remedy, such as a cause.
impl From<String> for Advice {
    fn from(text: String) -> Advice {
        Advice { text, remedies: Vec::new() }
    }
}

impl From<&str> for Advice {
    fn from(text: &str) -> Advice {
        text.to_owned().into()
    }
}

/// Like `format!`, for an [`Advice`]. Each `{}` takes a remedy or other advice; `{name}` takes only words.
macro_rules! advise {
    ($text:literal $(, $part:expr)+ $(,)?) => {
        crate::remedy::Advice::compose(|whole| format!($text $(, whole.quote($part))+))
    };
}

pub(crate) use advise;
