//! Something observed, or why it could not be. Invariant: unknown never counts as "there is none".

/// Something observed, or why it could not be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reading<T> {
    /// Read in this run.
    Known(T),
    /// Could not be read, with the cause as text.
    Unknown(String),
}

impl<T, E: std::fmt::Display> From<Result<T, E>> for Reading<T> {
    fn from(read: Result<T, E>) -> Reading<T> {
        read.map_or_else(|error| Reading::Unknown(format!("{error:#}")), Reading::Known)
    }
}

impl<T> Reading<T> {
    /// The value, if it was read.
    pub fn known(&self) -> Option<&T> {
        match self {
            Reading::Known(value) => Some(value),
            Reading::Unknown(_) => None,
        }
    }

    /// Why it could not be read.
    pub fn why_unknown(&self) -> Option<&str> {
        match self {
            Reading::Known(_) => None,
            Reading::Unknown(why) => Some(why),
        }
    }
}
