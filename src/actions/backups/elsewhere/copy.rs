//! The commands that copy other units' stores to this unit, where `restore` can read them.

use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::paths::OPERATOR_HOME;
use etcd_charm_ports::paths::backups::COPY_PREFIX;
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::backups::Settings;

use crate::actions::backups::settings;

/// Copies the backups of these units, and checks their restore with the parameters `words`. If there are several units,
/// `words` must have a backup's ID, by which `restore` finds the right copy.
pub(super) fn commands(world: &World, units: &[UnitName], words: &str) -> Option<String> {
    let settings = settings(&world.host)?;
    let mut commands = Vec::new();
    for from in units {
        commands.extend(transfer(settings, from, &world.unit)?);
    }
    let source = match units {
        [only] => format!(" source={}", folder(settings, only)),
        _ => String::new(),
    };
    commands.push(check(world, &format!("{words}{source}")));
    Some(commands.join(" &&\n"))
}

/// The command that checks a restore with these parameters.
pub(super) fn check(world: &World, words: &str) -> String {
    format!("juju run {} restore{words} check=true --wait=30m", world.unit)
}

/// A copy gets a folder of its own, since the timelines of two stores do not continue each other.
fn folder(settings: &Settings, from: &UnitName) -> String {
    format!("{COPY_PREFIX}{}-{}", from.member_name(), settings.source)
}

fn transfer(settings: &Settings, from: &UnitName, to: &UnitName) -> Option<[String; 6]> {
    let copy = folder(settings, from);
    let archive = format!("{OPERATOR_HOME}/{copy}.tar");
    let own = &settings.source;
    // The path has no quotes or backslashes, but it may have blanks and dollar signs.
    let enter = format!("cd {}", shlex::try_quote(settings.location.directory()?).ok()?);
    let exec = |unit: &UnitName, script: String| {
        Some(format!("juju exec --unit {unit} --wait=30m -- {}", shlex::try_quote(&script).ok()?))
    };
    // tar exits with 1 if a directory has changed meanwhile, which the change log does every few seconds.
    let pack = format!(
        "umask 077 && {enter} && rm -f {archive} && {{ flock -s . tar -C {own} -cf {archive} . || [ $? = 1 ]; }} && \
         chown -h ubuntu {archive}"
    );
    let unpack = format!("{enter} && mkdir -p -m 700 {copy} && tar -C {copy} -xf {archive} && rm {archive}");
    Some([
        exec(from, pack)?,
        format!("juju scp {from}:{archive} ."),
        exec(from, format!("rm {archive}"))?,
        format!("juju scp {copy}.tar {to}:{archive}"),
        format!("rm {copy}.tar"),
        exec(to, unpack)?,
    ])
}
