//! Runs other programs; nothing else in the charm does. There is no shell, every run has a time limit, and
//! every error names the command. Secrets are passed on standard input or in a file, never as arguments.

use std::ffi::{OsStr, OsString};
use std::io::Write;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for the streams to end after the program has: a child that it left behind may keep them open.
const STREAM_GRACE: Duration = Duration::from_secs(1);
/// How long a program that was just written may still be open for writing: a process that another thread is
/// starting holds all open files for a moment.
const BUSY_MAX: Duration = Duration::from_secs(5);
/// Bytes kept from the end of standard error, where programs say what went wrong.
const STDERR_TAIL_BYTES: usize = 4096;

/// Why a program failed. Messages contain the arguments, never the standard input.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// There is no such program on this host.
    #[error("cannot run {0}: it is not installed")]
    Missing(String),
    /// The program could not be started or watched.
    #[error("cannot run {argv}")]
    Start {
        /// Program and arguments.
        argv: String,
        /// The operating system's reason.
        source: std::io::Error,
    },
    /// The program took too long; it and its whole process group were killed.
    #[error("cannot finish {argv} within {after_ms} ms: {stderr}")]
    TimedOut {
        /// Program and arguments.
        argv: String,
        /// The limit in milliseconds.
        after_ms: u128,
        /// End of standard error, at most 4 KiB.
        stderr: String,
    },
    /// The program ended with a failure.
    #[error("cannot complete {argv} ({outcome}): {stderr}")]
    Failed {
        /// Program and arguments.
        argv: String,
        /// `exit 1` or `signal 9`.
        outcome: String,
        /// End of standard error, at most 4 KiB, or of standard output if standard error is empty.
        stderr: String,
    },
}

impl ProcessError {
    /// Reduces the panic of a Go program to the line that gives its cause.
    pub fn without_stack_trace(mut self) -> ProcessError {
        if let ProcessError::Failed { stderr, .. } = &mut self
            && let Some(cause) = stderr.lines().find(|line| line.starts_with("panic: "))
        {
            *stderr = cause.to_owned();
        }
        self
    }
}

/// A finished program's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// Exit code; `None` if a signal ended it.
    pub code: Option<i32>,
    /// Standard output, complete.
    pub stdout: Vec<u8>,
    /// End of standard error, at most 4 KiB.
    pub stderr: String,
}

impl Output {
    /// Standard output as text, with replacement characters for bytes that are not UTF-8.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.stdout).into_owned()
    }
}

/// A program to run, described before it starts.
#[derive(Clone, derive_more::Debug)]
// The standard input may contain secrets.
#[debug("Run({})", self.argv())]
pub struct Run {
    program: OsString,
    args: Vec<OsString>,
    stdin: Option<Vec<u8>>,
    timeout: Duration,
    environment: Vec<(OsString, OsString)>,
}

impl Run {
    /// `program` is a path, or a name to look up in `PATH`. It gets this process's environment, no standard
    /// input, and 60 s.
    pub fn new(program: impl AsRef<OsStr>) -> Run {
        Run {
            program: program.as_ref().to_owned(),
            args: Vec::new(),
            stdin: None,
            timeout: DEFAULT_TIMEOUT,
            environment: Vec::new(),
        }
    }

    /// Adds one argument.
    pub fn arg(mut self, arg: impl AsRef<OsStr>) -> Run {
        self.args.push(arg.as_ref().to_owned());
        self
    }

    /// Adds arguments.
    pub fn args(mut self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Run {
        self.args.extend(args.into_iter().map(|arg| arg.as_ref().to_owned()));
        self
    }

    /// Bytes for standard input, which is closed afterwards.
    pub fn stdin(mut self, bytes: impl Into<Vec<u8>>) -> Run {
        self.stdin = Some(bytes.into());
        self
    }

    /// The program's time limit.
    pub fn timeout(mut self, timeout: Duration) -> Run {
        self.timeout = timeout;
        self
    }

    /// One more environment variable.
    pub fn env(mut self, name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> Run {
        self.environment.push((name.as_ref().to_owned(), value.as_ref().to_owned()));
        self
    }

    /// Runs the program for its output; any exit code other than 0 is an error.
    pub async fn output(self) -> Result<Output, ProcessError> {
        let argv = self.argv();
        let (output, status) = self.run(&argv).await?;
        if status.success() {
            return Ok(output);
        }
        let said = if output.stderr.trim().is_empty() { tail(&output.stdout) } else { output.stderr };
        Err(ProcessError::Failed { argv, outcome: outcome(status), stderr: said.trim().to_owned() })
    }

    /// Runs a program whose failing exit codes are answers too.
    pub async fn status(self) -> Result<Output, ProcessError> {
        let argv = self.argv();
        Ok(self.run(&argv).await?.0)
    }

    /// Like [`Run::status`], but standard output goes to `into` and is not kept.
    pub async fn stream(self, into: &mut (dyn Write + Send)) -> Result<Output, ProcessError> {
        let argv = self.argv();
        Ok(self.run_into(&argv, into).await?.0)
    }

    /// Program and arguments in one line, for messages.
    fn argv(&self) -> String {
        let words = std::iter::once(&self.program).chain(&self.args);
        words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
    }

    async fn run(self, argv: &str) -> Result<(Output, ExitStatus), ProcessError> {
        let mut stdout = Vec::new();
        let (output, status) = self.run_into(argv, &mut stdout).await?;
        Ok((Output { stdout, ..output }, status))
    }

    async fn run_into(
        mut self,
        argv: &str,
        stdout: &mut (dyn Write + Send),
    ) -> Result<(Output, ExitStatus), ProcessError> {
        let started = Instant::now();
        let mut child = self.spawn(argv).await?;
        let group = Group::of(&child);
        let mut stderr = Vec::new();
        let stdin = self.stdin.take();
        let waited = tokio::time::timeout(self.timeout, watch(&mut child, stdin, stdout, &mut stderr)).await;
        let duration_ms = started.elapsed().as_millis();
        let Ok(ended) = waited else {
            drop(group);
            tracing::debug!(run = argv, duration_ms, "killed a program that timed out");
            return Err(ProcessError::TimedOut {
                argv: argv.to_owned(),
                after_ms: self.timeout.as_millis(),
                stderr: tail(&stderr).trim().to_owned(),
            });
        };
        group.leave_alone();
        let status = ended.map_err(|source| ProcessError::Start { argv: argv.to_owned(), source })?;
        tracing::debug!(run = argv, outcome = outcome(status), duration_ms, "ran a program");
        Ok((Output { code: status.code(), stdout: Vec::new(), stderr: tail(&stderr) }, status))
    }

    async fn spawn(&self, argv: &str) -> Result<Child, ProcessError> {
        #[expect(clippy::disallowed_methods, reason = "the only place that starts programs")]
        let mut command = Command::new(&self.program);
        command
            .args(&self.args)
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .stdin(if self.stdin.is_some() { Stdio::piped() } else { Stdio::null() })
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true);
        let (mut spawned, begun) = (command.spawn(), Instant::now());
        while matches!(&spawned, Err(error) if error.kind() == std::io::ErrorKind::ExecutableFileBusy)
            && begun.elapsed() < BUSY_MAX
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
            spawned = command.spawn();
        }
        spawned.map_err(|source| match source.kind() {
            std::io::ErrorKind::NotFound => {
                ProcessError::Missing(self.program.to_string_lossy().into_owned())
            }
            _ => ProcessError::Start { argv: argv.to_owned(), source },
        })
    }
}

/// Writes and reads the program's streams while waiting for it, so that neither side can block the other.
async fn watch(
    child: &mut Child,
    stdin: Option<Vec<u8>>,
    stdout: &mut (dyn Write + Send),
    stderr: &mut Vec<u8>,
) -> std::io::Result<ExitStatus> {
    let (to, out, err) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let feed = async move {
        if let (Some(mut to), Some(bytes)) = (to, stdin) {
            // If a program ends without reading its input, that was its decision; its exit code says the
            // rest.
            let _ = to.write_all(&bytes).await;
        }
    };
    let keep_tail = |chunk: &[u8]| {
        stderr.extend_from_slice(chunk);
        if stderr.len() / 2 > STDERR_TAIL_BYTES {
            stderr.drain(..stderr.len() - STDERR_TAIL_BYTES);
        }
        Ok(())
    };
    let streams = async {
        let ((), written, _) =
            tokio::join!(feed, drain(out, |chunk| stdout.write_all(chunk)), drain(err, keep_tail));
        written
    };
    tokio::pin!(streams);
    tokio::select! {
        status = child.wait() => {
            tokio::time::timeout(STREAM_GRACE, &mut streams).await.unwrap_or(Ok(()))?;
            status
        }
        written = &mut streams => written.and(child.wait().await),
    }
}

/// Passes a stream to `take` until it ends. If `take` fails, the stream is closed, so the program's next write fails.
async fn drain(
    from: Option<impl AsyncRead + Unpin>,
    mut take: impl FnMut(&[u8]) -> std::io::Result<()>,
) -> std::io::Result<()> {
    let Some(mut from) = from else { return Ok(()) };
    let mut chunk = vec![0; 16 * 1024];
    while let Ok(count @ 1..) = from.read(&mut chunk).await {
        take(&chunk[..count])?;
    }
    Ok(())
}

fn tail(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    text[text.ceil_char_boundary(text.len().saturating_sub(STDERR_TAIL_BYTES))..].to_owned()
}

/// `exit 1` or `signal 9`.
fn outcome(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => "unknown exit status".to_owned(),
    }
}

/// The process group of a running program. It is killed as a whole when this value is dropped, because of the
/// time limit or because the caller stopped waiting.
struct Group(Option<Pid>);

impl Group {
    fn of(child: &Child) -> Group {
        Group(child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)))
    }

    /// The program ended normally; anything that it intentionally left running is not ours to stop.
    fn leave_alone(mut self) {
        self.0 = None;
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // This only fails if the group is already gone.
            let _ = rustix::process::kill_process_group(group, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Run {
        Run::new("sh").args(["-c", script])
    }

    #[tokio::test]
    async fn output_and_input_pass_through_unchanged_and_without_blocking() {
        let input: Vec<u8> = (0..1_000_000_u32).map(|number| (number % 251) as u8).collect();
        let output = Run::new("cat").stdin(input.clone()).output().await.unwrap();
        assert_eq!(output.stdout, input);
        assert_eq!(output.code, Some(0));
    }

    #[tokio::test]
    async fn a_program_that_is_still_open_for_writing_is_waited_for() {
        let home = tempfile::tempdir().unwrap();
        let program = home.path().join("true");
        std::fs::copy("/bin/true", &program).unwrap();
        let open = std::fs::File::options().write(true).open(&program).unwrap();
        let (ran, ()) = tokio::join!(biased; Run::new(&program).output(), async { drop(open) });
        ran.unwrap();
    }

    #[tokio::test]
    async fn a_program_that_ignores_its_input_still_succeeds() {
        shell("exit 0").stdin(vec![b'x'; 1_000_000]).output().await.unwrap();
    }

    #[tokio::test]
    async fn a_failure_names_arguments_exit_code_and_the_end_of_stderr() {
        let error = shell("head -c 100000 /dev/zero | tr '\\0' x >&2; echo the end >&2; exit 3")
            .output()
            .await
            .unwrap_err();
        let ProcessError::Failed { outcome, stderr, argv } = error else { panic!("{error}") };
        assert_eq!(outcome, "exit 3");
        assert!(stderr.ends_with("the end") && stderr.len() <= STDERR_TAIL_BYTES);
        assert!(argv.starts_with("sh -c head"));
    }

    #[tokio::test]
    async fn a_failing_exit_code_can_be_an_answer() {
        let output = shell("echo yes; echo why >&2; exit 4").status().await.unwrap();
        assert_eq!((output.code, output.text(), output.stderr), (Some(4), "yes\n".into(), "why\n".into()));
    }

    #[tokio::test]
    async fn a_missing_program_is_recognized() {
        let error = Run::new("no-such-program-at-all").output().await.unwrap_err();
        assert!(matches!(error, ProcessError::Missing { .. }), "{error}");
    }

    #[tokio::test]
    async fn the_time_limit_kills_the_program_and_its_children() {
        let run = shell("sleep 300 & echo $! >&2; wait").timeout(Duration::from_secs(10));
        let ProcessError::TimedOut { stderr, .. } = run.output().await.unwrap_err() else {
            panic!("not timed out")
        };
        let grandchild: u32 = stderr.trim().parse().unwrap();
        for _ in 0..3000 {
            // A killed process may remain as a zombie if nothing reaps orphans; what matters is that it does
            // not run.
            let stat = std::fs::read_to_string(format!("/proc/{grandchild}/stat")).unwrap_or_default();
            if stat.is_empty() || stat.contains(") Z ") {
                return;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("process {grandchild} is still running");
    }

    #[tokio::test]
    async fn a_background_child_does_not_block_the_caller() {
        let child = shell("sleep 300 & echo $!").output().await.unwrap().text().trim().to_owned();
        shell(&format!("kill {child}"))
            .output()
            .await
            .expect("the child has ended before its caller went on");
    }

    #[tokio::test]
    async fn the_environment_reaches_the_program() {
        let output = shell("echo $COLOUR").env("COLOUR", "blue").output().await.unwrap();
        assert_eq!(output.text(), "blue\n");
    }

    #[tokio::test]
    async fn a_panic_is_reduced_to_its_cause() {
        let panic = shell(r"printf 'opening\npanic: bad page\n\ngoroutine 1\n' >&2; exit 2");
        let error = panic.output().await.unwrap_err().without_stack_trace().to_string();
        assert!(error.ends_with("(exit 2): panic: bad page"), "{error}");
    }

    #[tokio::test]
    async fn a_stream_that_cannot_be_saved_is_an_error() {
        for program in ["echo", "yes"] {
            let mut too_small = &mut [0; 2][..];
            let outcome = Run::new(program).arg("word").stream(&mut too_small).await;
            assert!(matches!(outcome, Err(ProcessError::Start { .. })), "{outcome:?}");
        }
    }
}
