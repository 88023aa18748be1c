//! Lists the changes of a period, each with the command that undoes it.

mod key_history;
pub mod report;
