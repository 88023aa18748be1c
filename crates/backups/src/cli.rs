//! `etcd-backupctl`, which reads a store without Juju, root or etcd. Results go to standard output, and all else to
//! standard error.

mod arguments;
mod changes;
mod failure;
mod get;
mod list;
mod location;
mod restore;
mod session;
mod verify;

use std::future::pending;
use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Error, Result};
use clap::Parser as _;
use futures_util::future::select_all;
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

use self::arguments::Command;
use self::failure::Failure;
use self::session::Session;
use crate::progress::Progress;

/// The program's name.
pub const NAME: &str = "etcd-backupctl";

const REDRAW_EVERY: Duration = Duration::from_millis(200);
/// Moves a terminal's cursor to the beginning of its line, and erases that line.
const ERASE_LINE: &str = "\r\x1b[K";

/// What a command has to say once it has ended.
#[derive(Default)]
struct Output {
    lines: Vec<String>,
    /// Written to standard output unchanged, after the lines.
    bytes: Vec<u8>,
    warnings: Vec<String>,
    /// The command has failed, although it has results.
    failure: Option<Error>,
}

/// Runs the command that this process's arguments name.
pub fn main() -> ExitCode {
    match run(&Command::parse()).and_then(print) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tell(&format!("error: {}\n", failure::in_words(&error)));
            ExitCode::from(failure::exit_code(&error))
        }
    }
}

fn run(command: &Command) -> Result<Output> {
    let session = Session::open(command.store())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let output = runtime.block_on(async {
        // Dropping the work removes its files.
        tokio::select! {
            biased;
            number = interruption() => Err(Failure::Interrupted(number?).into()),
            never = show_progress(session.store.progress()) => never,
            output = Box::pin(perform(command, &session)) => output,
        }
    });
    // A thread that waits for a share that has gone away would keep the process from ending.
    runtime.shutdown_background();
    if io::stderr().is_terminal() {
        tell(ERASE_LINE);
    }
    output
}

async fn perform(command: &Command, session: &Session<'_>) -> Result<Output> {
    match command {
        Command::List(given) => list::run(session, given).await,
        Command::Verify(given) => verify::run(session, given).await,
        Command::ListChanges(given) => changes::run(session, given).await,
        Command::Get(given) => get::run(session, given).await,
        Command::Restore(given) => restore::run(session, given).await,
    }
}

/// Waits for a signal that ends the program, and returns its number.
async fn interruption() -> io::Result<u8> {
    // With a handler, a limit on the size of files fails the write and does not kill the process.
    let _too_large = signal(SignalKind::from_raw(Signal::XFSZ.as_raw()))?;
    let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate(), SignalKind::quit()];
    // A handler would undo the effect of nohup.
    if !is_ignored(Signal::HUP) {
        kinds.push(SignalKind::hangup());
    }
    let mut signals = kinds.iter().copied().map(signal).collect::<io::Result<Vec<_>>>()?;
    let (_, place, _) = select_all(signals.iter_mut().map(|signal| Box::pin(signal.recv()))).await;
    Ok(kinds[place].as_raw_value() as u8)
}

/// Whether this process has inherited that it ignores a signal. Asking with `sigaction` would take unsafe code.
fn is_ignored(signal: Signal) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap_or_default();
    u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & (1 << (signal.as_raw() - 1)) != 0)
}

async fn show_progress<T>(progress: &Progress) -> T {
    if !io::stderr().is_terminal() {
        return pending().await;
    }
    loop {
        tokio::time::sleep(REDRAW_EVERY).await;
        tell(&format!("{ERASE_LINE}{:.79}", progress.to_string()));
    }
}

fn print(output: Output) -> Result<()> {
    for warning in &output.warnings {
        warn(warning);
    }
    match write_result(&output) {
        // A reader such as `head` has seen enough.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
        written => written.context("cannot print the result")?,
    }
    output.failure.map_or(Ok(()), Err)
}

fn write_result(output: &Output) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    for line in &output.lines {
        writeln!(stdout, "{line}")?;
    }
    stdout.write_all(&output.bytes)?;
    stdout.flush()
}

fn warn(warning: &str) {
    notify(&format!("warning: {warning}"));
}

/// Prints a line to standard error, in place of the progress line if there is one.
fn notify(line: &str) {
    let erase = if io::stderr().is_terminal() { ERASE_LINE } else { "" };
    tell(&format!("{erase}{line}\n"));
}

/// Writes to standard error, whose own failure cannot be reported anywhere.
fn tell(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}
