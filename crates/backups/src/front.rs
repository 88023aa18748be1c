//! The two programs through which people use a store. An error that gives advice is a type, which names the parameters
//! of either; its `Display` has those of the charm. Pure.

/// A program that words errors and warnings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Front {
    /// The charm's actions and its service.
    Charm,
    /// `etcd-backupctl`.
    CommandLine,
}

/// The same thing as each front says it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Phrase {
    charm: &'static str,
    command_line: &'static str,
}

impl Phrase {
    pub const fn new(charm: &'static str, command_line: &'static str) -> Phrase {
        Phrase { charm, command_line }
    }

    pub const fn same(words: &'static str) -> Phrase {
        Phrase::new(words, words)
    }

    pub fn of(self, front: Front) -> &'static str {
        match front {
            Front::Charm => self.charm,
            Front::CommandLine => self.command_line,
        }
    }
}
