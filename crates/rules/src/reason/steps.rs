//! The reasons that belong to no topic: a step is in progress, or was abandoned.

use super::Short;
use super::table::reasons;

reasons! {
    /// The state of a step for which no rule has its own message.
    pub enum StepReason;

    InProgress { step: String = "Installing etcd from …" }
        Maintenance: "{step}",
        help: "The status shows what the charm is doing. Installing etcd is shown immediately. Any other step is \
            shown after ten seconds. Right after a boot, snapd alone may need a minute.";
    Stopping { work: String = "Restarting etcd" }
        Maintenance: "{work}",
        short: "{work}" | "Restarting etcd",
        help: "The charm is about to stop this unit's etcd, or to fence the cluster for a restore. If an action is \
            canceled meanwhile, the unit wakes itself, and finishes the work or rolls it back. Do not repeat the \
            action first.";
    Pending { what: String, summary: Short }
        Waiting: "{what}",
        short_from: summary.clone(),
        help: "A running hook has been waiting for more than three seconds. The message is either the error of a \
            step that the hook is retrying, or the status from this page that the hook will set if the wait times \
            out.";
    GivenUp { step: String = "Restarting etcd", why: String }
        Waiting: "{step}: {why}",
        short: "{step}: this step has not succeeded yet" | "A step has not succeeded yet",
        help: "The step named at the start of the message has failed, or has had no effect, twice in a row. This can \
            be any step.";
}
