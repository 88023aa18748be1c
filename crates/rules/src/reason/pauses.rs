//! Reasons about members that an operator has paused.

use etcd_charm_ports::juju::UnitName;

use super::table::reasons;
use crate::remedy::Advice;

reasons! {
    /// Why a unit waits for the action `resume`.
    pub enum PauseReason;

    Paused { unit: UnitName = "etcd/1", remedy: Advice = "juju run etcd/1 resume" }
        Maintenance: "{unit} is paused; to start its member again: {remedy}",
        short: "{unit} is paused",
        next: "{remedy}",
        help: "The `pause` action or an Ubuntu upgrade has stopped this member, and it stays stopped until it is \
            resumed. [Resume the unit](../how-to/reboot.md) when the work on its machine is done.";
    AwaitsResume { step: String = "Restarting etcd", unit: UnitName = "etcd/1", remedy: Advice = "juju run etcd/1 resume" }
        Waiting: "Waiting for {unit}, which is paused (next step: {step}): {remedy}",
        short: "Waiting for {unit}, which is paused",
        next: "{remedy}",
        help: "";
    NoQuorum { unit: UnitName = "etcd/1", remedy: Advice = "juju run etcd/1 resume" }
        Blocked: "UnHealthy: no quorum while {unit} is paused; {remedy}",
        short: "UnHealthy: no quorum while {unit} is paused",
        next: "resume it, or run the health action",
        help: "A pause was forced, or another member failed during the pause. The cluster cannot serve writes or \
            linearizable reads. Resume the paused unit, which still has its data. If its machine is unreachable, the \
            status also says what to do if the machine is permanently lost.";
}
