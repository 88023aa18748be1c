//! Numbers with the words that agree with them.

use std::fmt::Display;

/// The count, followed by `one` or by `many`: "1 key was", "2 keys were".
pub fn counted<T: Display + PartialEq + From<u8>>(count: T, one: &str, many: &str) -> String {
    let words = if count == T::from(1) { one } else { many };
    format!("{count} {words}")
}
