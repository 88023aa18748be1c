//! The snap that the operator has attached, for machines without a snap store. It is inspected before it is
//! used.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::host;
use etcd_charm_ports::juju::Tools;

/// The attached files.
#[derive(Debug, Clone)]
pub struct AttachedSnap {
    /// A snap of etcd.
    pub etcd: PathBuf,
    /// Its base snap, if that is attached too.
    pub core: Option<PathBuf>,
    /// The version in the `etcd` file.
    pub version: Version,
}

/// The operator's attached files. If they cannot be used, the error says what to do, with commands for this
/// `application`.
pub async fn attached_snap(application: &str, tools: &Tools) -> Result<AttachedSnap> {
    let (etcd, core) = tokio::join!(tools.resource("etcd"), tools.optional_resource("core"));
    let remedy = || {
        format!("cannot fetch the etcd resource; try again, or attach it: {}", attach(application, "etcd"))
    };
    let Some(etcd) = etcd.with_context(remedy)? else {
        bail!(
            "no etcd snap is attached, or the file is empty; attach one: {}; to return from an attached snap to the \
            snap store instead, replace the units one at a time",
            attach(application, "etcd")
        );
    };
    let version = named(&etcd, "etcd", application).await?.parse();
    let version = version.context("cannot use the attached etcd resource")?;
    if let Some(core) = &core {
        named(core, "core", application).await?;
    }
    Ok(AttachedSnap { etcd, core, version })
}

/// The command that attaches another file.
fn attach(application: &str, name: &str) -> String {
    format!("juju attach-resource {application} {name}=./{name}.snap")
}

/// The version of the snap in a resource; the snap must have this name.
async fn named(path: &Path, name: &str, application: &str) -> Result<String> {
    let snap = host::snap_file::read(path).await;
    let snap = snap.with_context(|| {
        format!("cannot use the attached {name} resource; attach another: {}", attach(application, name))
    })?;
    // Bases have had other names since (core20, …), and all of them come through this resource.
    let fits = if name == "etcd" { snap.name == name } else { snap.name.starts_with(name) };
    ensure!(fits, "the attached {name} resource is the snap {}; attach the snap {name}", snap.name);
    Ok(snap.version)
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::FakeTools;

    use super::*;

    #[tokio::test]
    async fn the_suggested_command_names_this_application() {
        let fake = FakeTools::new().tool("resource-get", "echo 'ERROR resource not found' >&2; exit 1");
        let error = attached_snap("backup", &fake.tools()).await.unwrap_err().to_string();
        assert!(error.contains("attach one: juju attach-resource backup etcd=./etcd.snap;"), "{error}");
    }

    #[tokio::test]
    async fn a_failed_download_is_reported_with_its_cause() {
        let fake = FakeTools::new().tool("resource-get", "echo 'ERROR no space left on device' >&2; exit 1");
        let error = format!("{:#}", attached_snap("etcd", &fake.tools()).await.unwrap_err());
        assert!(
            error.starts_with("cannot fetch the etcd resource") && error.contains("no space left"),
            "{error}"
        );
    }
}
