//! What the tests of machines share: a model that ends with its test, and ways to run programs in a machine.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::Arc;
use std::time::{Duration, Instant};

use juju_sim::machine::local::LocalOptions;
use juju_sim::machine::local::full::image::Image;
use juju_sim::machine::{DiskKind, Machine, MachineKind, MachineSpec, Machines};

/// A model directory with a snap store. Everything in it ends with the test.
pub struct Model {
    pub place: tempfile::TempDir,
    pub machines: Machines,
    kind: MachineKind,
}

impl Model {
    /// A model with light machines.
    pub fn new() -> Self {
        Self::of(MachineKind::Light)
    }

    pub fn of(kind: MachineKind) -> Self {
        let place = tempfile::tempdir().unwrap();
        let machines = Self::machines(place.path());
        Self { place, machines, kind }
    }

    pub fn machines(place: &Path) -> Machines {
        let options = LocalOptions {
            hidden: ["diffutils", "/usr/share/doc", "/no/such/path"].map(str::to_owned).into(),
            snap_store: place.join("store"),
            program: PathBuf::from(env!("CARGO_BIN_EXE_juju-sim")),
            snap_cache: place.join("cache"),
            image: image(),
        };
        Machines::new(&place.join("model"), options).unwrap()
    }

    pub async fn machine(&self, number: u8) -> Arc<Machine> {
        self.machines.create(spec(number, self.kind)).await.unwrap()
    }
}

impl Drop for Model {
    /// A failed test must not leave anything behind either.
    fn drop(&mut self) {
        let machines = self.machines.clone();
        let end = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(machines.destroy_all())
        });
        end.join().unwrap().unwrap();
    }
}

pub fn spec(number: u8, kind: MachineKind) -> MachineSpec {
    MachineSpec {
        id: number.to_string(),
        hostname: format!("machine-{number}"),
        address: Ipv4Addr::new(10, 213, 0, 10 + number),
        kind,
        disk: DiskKind::Memory,
    }
}

/// The image for full machines, built by `make image`.
fn image() -> Image {
    Image::new(Path::new(
        &std::env::var_os("JUJU_SIM_IMAGE").expect("JUJU_SIM_IMAGE is not set: run make test-all"),
    ))
}

pub async fn shell(machine: &Machine, script: &str) -> Output {
    let mut command = machine.command(Path::new("/bin/sh"), Path::new("/"));
    command.args(["-c", script]).env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin");
    let running = command.stdin(std::process::Stdio::null()).output();
    tokio::time::timeout(Duration::from_secs(60), running).await.unwrap().unwrap()
}

/// Runs a script that must succeed, and returns its output.
pub async fn said(machine: &Machine, script: &str) -> String {
    let output = shell(machine, script).await;
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{script}: {}\n{stdout}{stderr}", output.status);
    stdout.trim().to_owned()
}

/// Runs a script and returns its exit code with both output streams.
pub async fn ended(machine: &Machine, script: &str) -> (i32, String) {
    let output = shell(machine, &format!("{{ {script}\n}} 2>&1")).await;
    (output.status.code().unwrap(), String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// How long a test waits for a machine.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// Waits for a condition on the host.
pub async fn wait_within(timeout: Duration, what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + timeout;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Repeats a script until it prints the wanted text.
pub async fn until(machine: &Machine, script: &str, wanted: &str) {
    let end = Instant::now() + TIMEOUT;
    loop {
        let (_, text) = ended(machine, script).await;
        if text == wanted {
            return;
        }
        assert!(Instant::now() < end, "{script}: {text:?}, not {wanted:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// What a test may have left on the host: mounts, processes, loop devices.
pub fn traces(place: &Path) -> Vec<String> {
    let place = place.display().to_string();
    let mut found = Vec::new();
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap();
    found.extend(mounts.lines().filter(|line| line.contains(&place)).map(str::to_owned));
    for entry in std::fs::read_dir("/proc").unwrap().flatten() {
        let Ok(command) = std::fs::read(entry.path().join("cmdline")) else { continue };
        let command = String::from_utf8_lossy(&command).replace('\0', " ");
        let program = std::fs::read_link(entry.path().join("exe")).unwrap_or_default();
        if command.contains(&place) || program.starts_with(&place) {
            found.push(command);
        }
    }
    for entry in std::fs::read_dir("/sys/block").unwrap().flatten() {
        let backing = std::fs::read_to_string(entry.path().join("loop/backing_file")).unwrap_or_default();
        if backing.contains(&place) {
            found.push(backing);
        }
    }
    found
}

/// The control groups that a process's machine has for itself, as directories on this host.
pub fn control_groups(pid: u32) -> Vec<PathBuf> {
    let table = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap();
    let path = |line: &str| line.rsplit_once(':').unwrap().1.trim_start_matches('/').to_owned();
    let own = table.lines().map(path).filter(|path| path.starts_with("juju-sim-"));
    let roots =
        || ["", "unified", "systemd", "freezer", "pids"].map(|root| Path::new("/sys/fs/cgroup").join(root));
    own.flat_map(|path| roots().map(|root| root.join(&path))).filter(|path| path.exists()).collect()
}

/// What `from` receives when it connects to `to` at this address: `pong`, or `no way`.
pub async fn greet(from: &Machine, to: &Machine, address: &str) -> String {
    let listen = "perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(LocalPort => 77, Listen => 1, ReuseAddr => 1, Timeout => 3) or die; \
                  open F, \">/run/listening\"; $c = $s->accept and print $c \"pong\"; unlink \"/run/listening\"'";
    let call = format!(
        "perl -MIO::Socket::INET -e '$c = IO::Socket::INET->new(PeerAddr => \"{address}\", PeerPort => 77, Timeout => 2) or do {{ print \"no way\"; exit }}; print <$c>'"
    );
    let connect = async {
        until(to, "test -e /run/listening && echo yes", "yes").await;
        said(from, &call).await
    };
    tokio::join!(ended(to, listen), connect).1
}

pub fn interfaces() -> Vec<String> {
    let table = std::fs::read_to_string("/proc/net/dev").unwrap();
    table
        .lines()
        .skip(2)
        .filter_map(|line| line.split(':').next())
        .map(|name| name.trim().to_owned())
        .collect()
}

/// Writes a unit file and reloads systemd.
pub async fn unit(machine: &Machine, name: &str, text: &str) {
    said(machine, &format!("cat > /etc/systemd/system/{name} <<'END'\n{text}\nEND\nsystemctl daemon-reload"))
        .await;
}
