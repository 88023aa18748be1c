//! What a hook may show right after the service has started, and when the service knows that. Pure.
//!
//! Invariant: a restart of the service ends no warning about a loss or about a previous store.

use etcd_charm_rules::reason::BackupProblem;
use etcd_charm_rules::world::backups::LastingTrouble;

use super::Coordinator;
use super::trouble::{Failure, Trouble, Warning};
use super::view::View;

impl Coordinator {
    /// Notes that a listing has ended, together with the upload of any marker that it has found missing.
    pub fn end_marking(&mut self) {
        let has_asked_member = self.complete_view().is_some_and(|view| view.lineage.is_some());
        self.has_verdict |= has_asked_member && self.member.is_some() && !self.awaits_comparison();
    }

    /// Whether the first results since the service's start are still to come. A listing that fails is a result too.
    pub fn is_verdict_pending(&self) -> bool {
        !self.has_verdict && !self.listings.has_last_failed()
    }

    /// The gravest trouble that no start of the service or of its member explains. The arguments are those of
    /// [`Self::trouble`].
    pub(super) fn lasting_trouble(
        &self,
        failures: &[Failure<'_>],
        no_key: Option<&str>,
    ) -> Option<LastingTrouble> {
        let of_store = failures.iter().filter(|failure| self.is_reported(failure)).find_map(|failure| {
            let problem = failure.problem.filter(|problem| *problem != BackupProblem::MemberSilent)?;
            Some(LastingTrouble { why: failure.why.to_owned(), problem })
        });
        of_store
            .or_else(|| self.upload_refusal().cloned())
            .or_else(|| self.content_warning(no_key).or_else(|| self.uncopied_warning()).map(lasting))
    }

    /// Saves the warning that a complete listing has led to. After a restart, the next one can take minutes.
    pub(super) fn remember_losses(&mut self) {
        if self.complete_view().is_some() {
            self.saved.store.losses = self.losses_warning().or_else(|| self.uncopied_warning()).map(lasting);
        }
    }

    /// The losses in the last listing. Until that is complete, the warning of the last complete one stands.
    pub(super) fn losses_warning(&self) -> Option<Warning> {
        let Some(view) = self.complete_view() else {
            return self.saved.store.losses.clone().map(Warning::Remembered);
        };
        let losses = Vec::from_iter(view.open_flaws().cloned());
        (!losses.is_empty()).then(|| self.loss_warning(losses))
    }

    fn complete_view(&self) -> Option<&View> {
        self.view().filter(|view| !view.is_partial)
    }
}

fn lasting(warning: Warning) -> LastingTrouble {
    LastingTrouble { why: warning.to_string(), problem: Trouble::Warning(warning).problem(&[]) }
}
