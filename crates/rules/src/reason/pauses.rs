//! Reasons about members that an operator has paused.

use etcd_charm_ports::juju::UnitName;

use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// Why a unit waits for the action `resume`.
    pub enum PauseReason;

    Paused { unit: UnitName = "etcd/1", remedy: Advice = "juju run etcd/1 resume" }
        Maintenance: "{unit} is paused; to start its member again: {remedy}",
        meaning: "the action `pause` or an upgrade of Ubuntu has stopped this member, and nothing else starts it",
        remedy: "[resume it](../how-to/reboot.md) when the work on its machine is done";
    AwaitsResume { step: String = "Restarting etcd", unit: UnitName = "etcd/1", remedy: Advice = "juju run etcd/1 resume" }
        Waiting: "Waiting for {unit}, which is paused (next step: {step}): {remedy}",
        meaning: "no member restarts or joins while another is paused",
        remedy: "resume that unit; this one then continues on its own";
    NoQuorum { unit: UnitName = "etcd/1", remedy: Advice = "juju run etcd/1 resume" }
        Blocked: "UnHealthy: no quorum while {unit} is paused; {remedy}",
        meaning: "a pause was forced, or another member has failed during one: no writes, no safe reads",
        remedy: "resume that unit; it still has its data. If its machine does not answer, the status also says \
            what to do if that is lost for good";
}
