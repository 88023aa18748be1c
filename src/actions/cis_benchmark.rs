//! `cis-benchmark`: CIS's checks of etcd, on this unit's running member. Its parameters and result keys are those of
//! the Python charm, which downloads and runs kube-bench.

use std::os::unix::fs::MetadataExt as _;

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_ports::etcd::Transport;
use etcd_charm_ports::host::{IfRefused, files};
use etcd_charm_rules::decide::reports::cis::{self, DataDirectory, DataOwner};
use etcd_charm_rules::world::World;
use serde::{Deserialize, Serialize};

use super::cluster::why_silent;
use super::report::{HOME, Report, Results, copy_warning, hand_out};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    apply: Apply,
    /// kube-bench's configuration and release, which are not needed.
    config: String,
    release: String,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Apply {
    #[default]
    None,
    Conservative,
    Dangerous,
    Reset,
}

pub(super) fn run(world: &World, given: &Parameters) -> Result<Report> {
    if let Some(why) = why_silent(&world.etcd.own_server) {
        bail!(why);
    }
    ensure!(
        world.host.server.restart_due.is_none(),
        "etcd has not loaded its new configuration yet; run the action again once the unit is active"
    );
    let file = world.host.config_text().context("etcd has no configuration file; see the unit's status")?;
    let checks = cis::checks(world, &Transport::read(file)?, &data_directory(world)?);
    let summary = cis::summary(&checks);
    let lines: Vec<String> = checks.iter().map(cis::Check::line).collect();
    let path = format!("{HOME}/cis-benchmark.txt");
    hand_out(&path, format!("{}\n\n{summary}", lines.join("\n")).as_bytes(), IfRefused::Continue)?;
    let mut results = Results::from([
        ("checks".to_owned(), lines.join("\n")),
        ("cmd".to_owned(), format!("juju run {} cis-benchmark", world.unit)),
        ("report".to_owned(), format!("juju scp {}:{path} .", world.unit)),
        ("summary".to_owned(), summary),
    ]);
    results.extend(copy_warning(&world.unit, path.as_ref()));
    if given.apply != Apply::None || !given.config.is_empty() || !given.release.is_empty() {
        let note =
            "the apply, config and release parameters have no effect: nothing was changed or downloaded";
        results.insert("note".to_owned(), note.to_owned());
    }
    Ok(Report::of(results))
}

fn data_directory(world: &World) -> Result<DataDirectory> {
    let path = format!("{}/member", world.host.disk.place.data);
    let found = std::fs::metadata(&path).with_context(|| format!("cannot read {path}"))?;
    let etcd = files::ids_of("etcd").context("cannot read the machine's users")?;
    let owner = match found.uid() {
        0 => DataOwner::Root,
        id if etcd == Some((id, found.gid())) => DataOwner::Etcd,
        id => DataOwner::Other(id),
    };
    Ok(DataDirectory { path, mode: found.mode() & 0o777, owner })
}
