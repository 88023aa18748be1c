//! The reason that belongs to no topic: a step was abandoned.

use super::table::reasons;

reasons! {
    /// Why a run ended at a step for which no rule has its own message.
    pub enum StepReason;

    GivenUp { step: String = "Restarting etcd", why: String }
        Waiting: "{step}: {why}",
        meaning: "the step that the message starts with, whichever it is, failed or had no effect twice in a \
            row",
        remedy: "fix the error; every hook retries";
}
