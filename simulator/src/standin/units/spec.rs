//! The meaning of a unit file for a service or a mount. Invariant: a spec is complete; missing settings have
//! systemd's defaults.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use super::syntax::Assignments;
use super::{full_name, words};

/// When a starting service counts as up (`Type=`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// As soon as the process exists. Also covers `exec`, `idle`, and `dbus`, because light machines have no
    /// bus.
    Simple,
    /// When the process reports it.
    Notify,
    /// After a clean exit. Also covers `forking`, whose main process is not tracked here.
    Oneshot,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// Program and arguments, variables not yet expanded.
    pub words: Vec<String>,
    /// `-`: failure is ignored.
    pub may_fail: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceSpec {
    pub kind: Kind,
    /// Commands in the order they run.
    pub start_pre: Vec<Command>,
    pub start: Vec<Command>,
    pub start_post: Vec<Command>,
    pub reload: Vec<Command>,
    pub stop: Vec<Command>,
    pub stop_post: Vec<Command>,
    pub environment: BTreeMap<String, String>,
    /// Each file, and whether it may be missing.
    pub environment_files: Vec<(PathBuf, bool)>,
    /// Variables to remove from the two above.
    pub unset_environment: Vec<String>,
    pub working_directory: Option<PathBuf>,
    pub user: Option<String>,
    /// Stays active after a clean exit.
    pub remain_after_exit: bool,
    /// `Restart=`, as written.
    pub restart: String,
    pub restart_delay: Duration,
    pub start_timeout: Duration,
    pub stop_timeout: Duration,
    pub open_files: Option<u64>,
    /// The settings in effect that ask for mounts of its own.
    pub own_mounts: Vec<&'static str>,
}

/// Settings common to all units.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnitSpec {
    pub description: String,
    /// At most `limit_burst` starts within `limit_interval`; zero means no limit.
    pub limit_interval: Duration,
    pub limit_burst: usize,
    pub mounts_for: Vec<PathBuf>,
    /// Conditions for a start: `ConditionPathExists=` and similar.
    pub conditions: Vec<Condition>,
    /// Units started with it, and whether it requires them.
    pub wants: Vec<(String, bool)>,
    pub what: What,
}

/// A condition, whose failure skips the start, or an assertion, whose failure makes it fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// As written: `ConditionPathExists=!/x`.
    pub text: String,
    pub path: PathBuf,
    /// `!`: the condition is negated.
    pub negated: bool,
    /// `…PathIsMountPoint=`; otherwise the path must exist.
    pub mount_point: bool,
    pub assertion: bool,
}

/// The `[Install]` section, usable even if the rest of the file is invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Install {
    pub wanted_by: Vec<String>,
    pub alias: Vec<String>,
}

impl UnitSpec {
    /// The first failing condition; assertions are checked last.
    pub fn failed_condition(&self) -> Option<&Condition> {
        let is_so = |condition: &Condition| match condition.mount_point {
            true => is_mounted(&condition.path),
            false => condition.path.exists(),
        };
        self.conditions.iter().find(|condition| is_so(condition) == condition.negated)
    }

    /// The names of the mount units that `RequiresMountsFor=` refers to, whether or not they exist.
    pub fn mounts(&self) -> impl Iterator<Item = String> {
        let places = self.mounts_for.iter().flat_map(|path| path.ancestors());
        places.map(|place| full_name(&place.display().to_string()))
    }
}

/// Whether something is mounted there now.
pub fn is_mounted(path: &Path) -> bool {
    let table = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    mount_points(&table).any(|point| point == path)
}

/// Mount points in a mountinfo table.
fn mount_points(mountinfo: &str) -> impl Iterator<Item = PathBuf> {
    let points = mountinfo.lines().filter_map(|line| line.split(' ').nth(4));
    points.map(|point| PathBuf::from(point.replace("\\040", " ")))
}

impl Install {
    pub fn read(all: &Assignments) -> Self {
        Self { wanted_by: all.words("Install", "WantedBy"), alias: all.words("Install", "Alias") }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum What {
    Service(Rc<ServiceSpec>),
    Mount(MountSpec),
    /// Targets, timers and similar: they only have a name and an active state.
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MountSpec {
    pub what: String,
    pub place: PathBuf,
    pub kind: Option<String>,
    pub options: Option<String>,
    /// Whether to unmount it even while it is in use.
    pub lazy: bool,
}

/// Parses a unit.
///
/// # Errors
/// The reason for which systemd would report `bad-setting`.
pub fn read(name: &str, all: &Assignments) -> Result<UnitSpec, String> {
    let what = if name.ends_with(".service") {
        What::Service(Rc::new(service(all)?))
    } else if name.ends_with(".mount") {
        What::Mount(mount(all)?)
    } else {
        What::Other
    };
    // They used to be in the section [Service], which still works.
    let limit = |key: &str| all.last("Unit", key).or(all.last("Service", key));
    let interval = limit("StartLimitIntervalSec").or(limit("StartLimitInterval"));
    let wants = |key: &str, needed| all.words("Unit", key).into_iter().map(move |name| (name, needed));
    Ok(UnitSpec {
        description: all.last("Unit", "Description").unwrap_or(name).to_owned(),
        limit_interval: interval.and_then(words::time_span).unwrap_or(Duration::from_secs(10)),
        limit_burst: limit("StartLimitBurst").and_then(|text| text.parse().ok()).unwrap_or(5),
        mounts_for: all.words("Unit", "RequiresMountsFor").into_iter().map(PathBuf::from).collect(),
        conditions: conditions(all),
        wants: wants("Requires", true).chain(wants("BindsTo", true)).chain(wants("Wants", false)).collect(),
        what,
    })
}

fn conditions(all: &Assignments) -> Vec<Condition> {
    const KEYS: [&str; 4] =
        ["ConditionPathExists", "ConditionPathIsMountPoint", "AssertPathExists", "AssertPathIsMountPoint"];
    let of = |key: &'static str| {
        all.list("Unit", key).into_iter().map(move |value| Condition {
            text: format!("{key}={value}"),
            path: PathBuf::from(value.trim_start_matches(['!', '|'])),
            negated: value.starts_with('!'),
            mount_point: key.ends_with("IsMountPoint"),
            assertion: key.starts_with("Assert"),
        })
    };
    KEYS.into_iter().flat_map(of).collect()
}

fn mount(all: &Assignments) -> Result<MountSpec, String> {
    let last = |key: &str| all.last("Mount", key).map(str::to_owned);
    Ok(MountSpec {
        place: last("Where").ok_or("Where= setting missing")?.into(),
        what: last("What").ok_or("What= setting missing")?,
        kind: last("Type"),
        options: last("Options"),
        lazy: last("LazyUnmount").is_some_and(|text| words::boolean(&text)),
    })
}

fn service(all: &Assignments) -> Result<ServiceSpec, String> {
    let last = |key: &str| all.last("Service", key);
    let kind = match last("Type") {
        Some("notify" | "notify-reload") => Kind::Notify,
        Some("oneshot" | "forking") => Kind::Oneshot,
        _ => Kind::Simple,
    };
    let restart = last("Restart").unwrap_or("no");
    let commands = |key: &str| commands(&all.list("Service", key), key);
    let start = commands("ExecStart")?;
    check_start(kind, restart, start.len())?;
    // A limit of zero means no limit.
    let limit = |key: &str| {
        let span = last(key).or(last("TimeoutSec")).and_then(words::time_span);
        span.map(|span| if span.is_zero() { Duration::MAX } else { span })
    };
    let usual = Duration::from_secs(90);
    let environment = all.list("Service", "Environment");
    let pairs = environment.iter().filter_map(|line| words::split(line)).flatten();
    let file = |text: &str| (PathBuf::from(text.trim_start_matches('-')), text.starts_with('-'));
    Ok(ServiceSpec {
        start_pre: commands("ExecStartPre")?,
        start,
        start_post: commands("ExecStartPost")?,
        reload: commands("ExecReload")?,
        stop: commands("ExecStop")?,
        stop_post: commands("ExecStopPost")?,
        environment: pairs.filter_map(|pair| words::assignment(&pair)).collect(),
        environment_files: all.list("Service", "EnvironmentFile").into_iter().map(file).collect(),
        unset_environment: all.words("Service", "UnsetEnvironment"),
        working_directory: last("WorkingDirectory").map(|path| path.trim_start_matches('-').into()),
        user: last("User").map(str::to_owned),
        remain_after_exit: last("Type") == Some("forking")
            || last("RemainAfterExit").is_some_and(words::boolean),
        restart: restart.to_owned(),
        restart_delay: last("RestartSec").and_then(words::time_span).unwrap_or(Duration::from_millis(100)),
        start_timeout: limit("TimeoutStartSec").unwrap_or(if kind == Kind::Oneshot {
            Duration::MAX
        } else {
            usual
        }),
        stop_timeout: limit("TimeoutStopSec").unwrap_or(usual),
        open_files: last("LimitNOFILE").and_then(|text| text.split(':').next()?.parse().ok()),
        own_mounts: own_mounts(all),
        kind,
    })
}

fn own_mounts(all: &Assignments) -> Vec<&'static str> {
    const KEYS: [&str; 12] = [
        "InaccessiblePaths",
        "PrivateDevices",
        "PrivateTmp",
        "ProtectControlGroups",
        "ProtectHome",
        "ProtectKernelLogs",
        "ProtectKernelModules",
        "ProtectKernelTunables",
        "ProtectProc",
        "ProtectSystem",
        "ReadOnlyPaths",
        "ReadWritePaths",
    ];
    let is_on = |value: &str| !["no", "false", "off", "0", "default"].contains(&value);
    KEYS.into_iter().filter(|key| all.last("Service", key).is_some_and(is_on)).collect()
}

fn check_start(kind: Kind, restart: &str, count: usize) -> Result<(), String> {
    let problem = match (kind, count) {
        (Kind::Oneshot, _) if matches!(restart, "always" | "on-success") => {
            "Service has Restart= set to either always or on-success, which isn't allowed for Type=oneshot services"
        }
        (Kind::Oneshot, _) | (_, 1) => return Ok(()),
        (_, 0) => "Service has no ExecStart=, ExecStop=, or SuccessAction=",
        _ => "Service has more than one ExecStart= setting, which is only allowed for Type=oneshot services",
    };
    Err(problem.to_owned())
}

fn commands(lines: &[&str], key: &str) -> Result<Vec<Command>, String> {
    let mut commands = Vec::new();
    for line in lines {
        let text = line.trim_start_matches(['-', '@', ':', '+', '!']);
        let prefix = &line[..line.len() - text.len()];
        let words = words::split(text).ok_or_else(|| format!("Invalid quoting in {key}= setting"))?;
        if words.first().is_none_or(|program| !program.starts_with('/')) {
            return Err(format!("Executable path is not absolute in {key}= setting"));
        }
        commands.push(Command { words, may_fail: prefix.contains('-') });
    }
    Ok(commands)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unit(text: &str) -> Result<UnitSpec, String> {
        let mut all = Assignments::default();
        all.add(text);
        read("x.service", &all)
    }

    fn service_of(text: &str) -> ServiceSpec {
        match unit(text).unwrap().what {
            What::Service(service) => Rc::unwrap_or_clone(service),
            other => panic!("not a service: {other:?}"),
        }
    }

    #[test]
    fn what_a_service_leaves_out_has_the_usual_default() {
        let spec = unit("[Service]\nExecStart=/bin/true\n").unwrap();
        assert_eq!((spec.limit_interval, spec.limit_burst), (Duration::from_secs(10), 5));
        let service = service_of("[Service]\nExecStart=/bin/true\n");
        assert_eq!(service.kind, Kind::Simple);
        assert_eq!(service.restart, "no");
        assert_eq!(service.restart_delay, Duration::from_millis(100));
        assert_eq!(service.stop_timeout, Duration::from_secs(90));
    }

    #[test]
    fn the_start_limit_may_still_be_in_the_service_section() {
        let spec = unit("[Service]\nExecStart=/bin/true\nStartLimitInterval=0\nStartLimitBurst=9\n").unwrap();
        assert_eq!((spec.limit_interval, spec.limit_burst), (Duration::ZERO, 9));
    }

    #[test]
    fn a_dash_before_a_command_or_a_file_means_that_it_may_fail() {
        let service = service_of(
            "[Service]\nExecStart=/bin/true\nExecStartPre=-/bin/false x\nEnvironmentFile=-/etc/environment\n",
        );
        assert_eq!(
            service.start_pre,
            vec![Command { words: vec!["/bin/false".into(), "x".into()], may_fail: true }]
        );
        assert_eq!(service.environment_files, vec![(PathBuf::from("/etc/environment"), true)]);
    }

    #[test]
    fn settings_that_contradict_each_other_are_refused() {
        assert!(unit("[Service]\nType=simple\n").is_err());
        assert!(unit("[Service]\nExecStart=relative\n").is_err());
        assert!(unit("[Service]\nExecStart=/a\nExecStart=/b\n").is_err());
        assert!(unit("[Service]\nType=oneshot\nExecStart=/a\nRestart=always\n").is_err());
    }

    #[test]
    fn no_time_limit_is_written_as_zero_or_infinity() {
        assert_eq!(service_of("[Service]\nExecStart=/a\nTimeoutStopSec=0\n").stop_timeout, Duration::MAX);
        assert_eq!(
            service_of("[Service]\nExecStart=/a\nTimeoutStartSec=infinity\n").start_timeout,
            Duration::MAX
        );
        assert_eq!(
            service_of("[Service]\nExecStart=/a\nTimeoutStopSec=30\n").stop_timeout,
            Duration::from_secs(30)
        );
    }

    #[test]
    fn mount_points_are_the_fifth_field() {
        let table =
            "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n30 22 7:1 / /media/my\\040disk rw - ext4 /dev/loop1 rw\n";
        let points: Vec<PathBuf> = mount_points(table).collect();
        assert_eq!(points, vec![PathBuf::from("/"), PathBuf::from("/media/my disk")]);
    }
}
