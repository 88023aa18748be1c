//! The `snap` of a light machine, which does itself what the real one delegates to snapd. Invariant:
//! messages, exit codes, files and units are snapd's; confinement is not, except for the directories hidden
//! from strict snaps.

mod activate;
mod arguments;
mod change;
mod channel;
pub mod daemon;
mod failure;
pub mod front;
mod meta;
mod query;
mod run;
mod services;
mod settings;
mod state;
mod store;
mod timer;
mod units;
mod unpack;

use std::ffi::OsString;
use std::process::ExitCode;

pub(crate) use self::failure::{Done, Failure, error};

use self::failure::finish;

/// `snap`, with its arguments.
pub fn main() -> ExitCode {
    let given = super::arguments::given();
    if given.first().is_some_and(|verb| verb == "run") {
        // An app gets its arguments byte for byte. Both calls return only on failure.
        let words: Vec<OsString> = std::env::args_os().skip(1).collect();
        return if front::is_needed() {
            front::pass_on(&words)
        } else {
            finish(run::run(&words[1..])).into()
        };
    }
    if front::is_needed() {
        return front::main(&given);
    }
    let code = arguments::parse(&given).and_then(|arguments| daemon::answer(&arguments, &given));
    ExitCode::from(code.unwrap_or_else(|failure| finish(Err(failure))))
}
