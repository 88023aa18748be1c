//! The progress of a change of CAs: its step, its deadline, and what it waits for.

use std::fmt;

use super::table::reasons;

/// The words with which every report begins. Operators and scripts look for them.
pub(super) const OPENING: &str = "Changing the CA: ";

reasons! {
    /// What a change of CAs waits for.
    pub enum CaWait;

    NewCas
        Waiting: "waiting for the leader to create new CAs",
        help: "Step 1. The `rotate-ca` action has started a rotation. If the status persists, check the leader's \
            status.";
    Certificate { authority: String = "vault" }
        Waiting: "waiting for a certificate from {authority}",
        short: "waiting for a new certificate",
        help: "Step 1. The member keeps its current certificate until the new server CA has signed one. If the \
            status persists, check the certificate provider, or the leader's status.";
    Trust { name: String = "etcd/1" }
        Waiting: "waiting until {name} trusts the new CA",
        short: "waiting until all members trust the new CA",
        help: "Step 1. No certificate is used before every member trusts its CA.";
    Clients { until: String = "2026-03-14 09:30:00 UTC", what: &'static str = "the new CA" }
        Waiting: "clients have until {until} to load {what}; the change continues after that",
        short: "clients have until {until} to load {what}" | "clients have until {until} to reload"
            | "clients have until {until}",
        help: "Step 1 or 2. Clients have `ca_change_delay` to load `the new CA` or `their new certificates`, and may \
            lose their connection afterwards. Before the earliest time that any unit shows, [give named clients new \
            credentials](../how-to/certificates.md#after-a-key-was-stolen), and restart clients that read their \
            files only at startup, such as [Kubernetes API \
            servers](../how-to/kubernetes.md#when-to-restart-api-servers). To give them more or less time, change \
            `ca_change_delay`.";
    Use { name: String = "etcd/1" }
        Waiting: "waiting until {name} uses the new CA",
        short: "waiting until all members use the new CA",
        help: "Step 2. The named member, or its clients, may still use certificates from the old CA.";
    Drop { name: String = "etcd/1" }
        Waiting: "waiting until {name} drops the old CA",
        short: "waiting until all members drop the old CA",
        help: "Step 3. The members restart one at a time, and no longer trust the old CA afterwards.";
    ServerKey { provider: String = "easyrsa", application: String = "etcd" }
        Waiting: "waiting for a new server key from {provider}; if it cannot issue one: juju config {application} \
            certificate_authority=internal",
        short: "waiting for {provider}, or set certificate_authority=internal"
            | "waiting for a new server key from {provider}" | "waiting for a new server key",
        help: "On etcd 3.4, a member's server key gives access to its client port, so `rotate-ca` has requested a \
            renewal. The charm replaces its own CAs meanwhile, and adds this message to the other steps. [Get the \
            provider working](../how-to/certificates.md#renewal), or run the command in the status. That command \
            changes the server CA, so generate the credentials of named clients again afterwards.";
    Leader
        Waiting: "waiting for the leader's next hook",
        help: "The leader has yet to record that the change has begun, or that it has ended. The next \
            `update-status` is enough.";
}

/// The three steps of every change of CAs. `Display` is the number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum CaStep {
    /// Everybody comes to trust the new CA.
    #[display("1")]
    Trust,
    /// Everybody switches to certificates from the new CA.
    #[display("2")]
    Switch,
    /// The members drop the old CA.
    #[display("3")]
    Drop,
}

/// Where a change of CAs stands. `Display` is the whole report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaProgress {
    /// The `rotate-ca` action has requested the change.
    pub is_rotation: bool,
    /// The current step.
    pub step: CaStep,
    /// What the step waits for.
    pub wait: CaWait,
    /// When the clients' time ends, if the step waits for that (Unix time, in seconds).
    pub deadline_s: Option<u64>,
    /// What the change waits for besides this step.
    pub also: Option<CaWait>,
}

impl CaProgress {
    fn heading(&self) -> String {
        let rotation = if self.is_rotation { "CA rotation, " } else { "" };
        format!("{OPENING}{rotation}step {} of 3: ", self.step)
    }

    /// The forms for the table of `juju status`, the most informative first. Each has the step.
    pub(super) fn short(&self) -> super::Short {
        self.wait.short().preceded_by(self.wait.to_string()).prefixed(&self.heading())
    }

    /// What stays the same while the deadline moves.
    pub(super) fn identity(&self) -> String {
        self.heading() + &self.wait.identity()
    }
}

impl fmt::Display for CaProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.heading(), self.wait)?;
        self.also.iter().try_for_each(|also| write!(f, "; also {also}"))
    }
}
