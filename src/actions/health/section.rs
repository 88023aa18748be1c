//! What one part of the `health` action contributes: results, and typed warnings.

use etcd_charm_rules::decide::reports::checkup::Finding;
use etcd_charm_rules::reason::Warning;

use crate::actions::report::Results;

/// A warning of the `health` action.
#[derive(Debug)]
pub(super) enum Concern {
    /// A warning that a status can have too.
    Status(Warning),
    /// The write-ahead log is large, whether or not it fills the disk.
    LargeWal(Finding),
    /// Something that only this action measures.
    Measured(String),
}

impl Concern {
    fn text(&self) -> String {
        match self {
            Concern::Status(warning) => warning.to_string(),
            Concern::LargeWal(finding) => finding.to_string(),
            Concern::Measured(text) => text.clone(),
        }
    }

    fn repeats(&self, warning: &Warning) -> bool {
        match self {
            Concern::Status(own) => own == warning,
            Concern::LargeWal(_) => matches!(warning, Warning::WalFillsDisk { .. }),
            Concern::Measured(_) => false,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Section {
    pub results: Results,
    concerns: Vec<Concern>,
}

impl Section {
    pub fn of(results: Results) -> Section {
        Section { results, concerns: Vec::new() }
    }

    /// Adds the warning, if there is one, and writes it to the result `GROUP.warning`.
    pub fn warn(mut self, group: &str, concern: Option<Concern>) -> Section {
        if let Some(concern) = concern {
            self.results.insert(format!("{group}.warning"), concern.text());
            self.concerns.push(concern);
        }
        self
    }

    pub fn join(mut self, other: Section) -> Section {
        self.results.extend(other.results);
        self.concerns.extend(other.concerns);
        self
    }

    /// The texts of the diagnosed warnings, followed by those that this section adds.
    pub fn warnings_after(&self, diagnosed: &[Warning]) -> Vec<String> {
        let added =
            self.concerns.iter().filter(|concern| !diagnosed.iter().any(|warning| concern.repeats(warning)));
        diagnosed.iter().map(Warning::to_string).chain(added.map(Concern::text)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_diagnosed_warning_keeps_its_result_key_and_is_listed_once() {
        let disk = Warning::DiskFilling { left: "10 MiB".into(), role: "data" };
        let text = disk.to_string();
        let section = Section::default()
            .warn("clients", Some(Concern::Measured("rejected".into())))
            .warn("room", Some(Concern::Status(disk.clone())));
        assert_eq!(section.results["room.warning"], text);
        assert_eq!(section.warnings_after(&[]), ["rejected", &text]);
        assert_eq!(section.warnings_after(&[disk]), [&text, "rejected"]);
    }
}
