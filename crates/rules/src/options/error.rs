//! What is wrong with an option.

/// An option with an invalid value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{option}: {problem}")]
pub struct OptionError {
    /// The option's name.
    pub option: &'static str,
    /// What is wrong and what is accepted, in one line.
    pub problem: String,
}
