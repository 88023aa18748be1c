//! Builds the image for full machines. Invariant: an image gets its name only when it is complete.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, bail};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use super::super::LocalOptions;
use super::image::{BASE, Image, SNAPS, is_complete};
use crate::files;
use crate::machine::{DiskKind, MachineKind, MachineSpec, Machines};

/// The programs needed to build an image, and their packages.
const PROGRAMS: [(&str, &str); 2] = [("debootstrap", "debootstrap"), ("mksquashfs", "squashfs-tools")];

impl Image {
    /// Builds it unless it exists. The scripts print their progress to standard output.
    ///
    /// # Errors
    /// What is missing on this host, or which step failed.
    pub async fn make(&self, options: &LocalOptions) -> Result<()> {
        super::check()?;
        for (program, package) in PROGRAMS {
            if !super::is_on_path(program) {
                bail!("cannot create the image: {program} is missing (apt-get install {package})");
            }
        }
        let shown = self.directory.display();
        files::create_directory(&self.directory)?;
        let lock = files::append(&self.directory.join("lock"))?;
        lock.lock().with_context(|| format!("cannot lock {shown}"))?;
        // Another process may have built it while this one waited.
        if self.root().is_dir() {
            return Ok(());
        }
        let unfinished = self.directory.join("unfinished");
        files::remove(&unfinished)?;
        fs::create_dir(&unfinished).with_context(|| format!("cannot create {}", unfinished.display()))?;
        // debootstrap mounts /proc and /sys in the new system. If it is killed, they end with it instead of
        // staying on the host.
        let mut shell = Command::new("unshare");
        shell.args(["--mount", "--", "bash", "-s", "--"]).arg(unfinished.join("root"));
        run_script(shell, BASE).await.context("cannot create the image")?;
        self.install_snaps(&unfinished, options).await?;
        for old in files::subdirectories(&self.directory)?.iter().filter(|path| is_complete(path)) {
            files::remove(old)?;
        }
        fs::rename(&unfinished, self.place()).with_context(|| format!("cannot finish {shown}"))
    }

    /// Boots the unfinished image once so that snapd can change it.
    async fn install_snaps(&self, unfinished: &Path, options: &LocalOptions) -> Result<()> {
        let image = Self { unfinished: Some(unfinished.to_owned()), ..self.clone() };
        let model = unfinished.join("model");
        let options = LocalOptions { image, ..options.clone() };
        let machines = Machines::new(&model, options)?;
        let (address, kind) = (Ipv4Addr::new(10, 213, 0, 10), MachineKind::Full);
        let spec = MachineSpec {
            id: "image".to_owned(),
            hostname: "image".to_owned(),
            address,
            kind,
            disk: DiskKind::Memory,
        };
        let made = async {
            let machine = machines.create(spec).await?;
            let mut shell = machine.command(Path::new("/bin/sh"), Path::new("/"));
            shell.arg("-s").env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
            run_script(shell, SNAPS).await?;
            machine.shut_down().await
        };
        let outcome = made.await;
        machines.destroy_all().await?;
        outcome.context("cannot create the image")?;
        files::remove(&model)
    }
}

/// Runs a shell that reads its script from standard input.
async fn run_script(mut shell: Command, script: &str) -> Result<()> {
    let mut child = shell.stdin(Stdio::piped()).spawn().context("cannot run a shell")?;
    if let Some(mut input) = child.stdin.take() {
        input.write_all(script.as_bytes()).await.context("cannot pass the script to the shell")?;
    }
    let status = child.wait().await.context("cannot wait for the shell")?;
    if !status.success() {
        bail!("a step failed ({status}): see the messages above");
    }
    Ok(())
}
