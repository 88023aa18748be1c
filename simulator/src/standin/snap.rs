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

use std::process::ExitCode;

pub(crate) use self::failure::{Done, Failure, error};

use self::failure::finish;

/// `snap`, with its arguments.
pub fn main() -> ExitCode {
    let given: Vec<String> = std::env::args().skip(1).collect();
    if front::is_needed() {
        return front::main(&given);
    }
    if let Some(("run", words)) = given.split_first().map(|(verb, rest)| (verb.as_str(), rest)) {
        // Returns only on failure.
        return ExitCode::from(finish(run::run(words)));
    }
    let code = arguments::parse(&given).and_then(|arguments| daemon::answer(&arguments, &given));
    ExitCode::from(code.unwrap_or_else(|failure| finish(Err(failure))))
}
