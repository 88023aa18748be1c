//! The service `etcd-monitor`: this same program, started by systemd with the argument [`ARGUMENT`]. It needs neither
//! Juju nor etcd, so it goes on while hooks fail.
//!
//! Its other arguments:
//!
//! - `local=ADDRESS` serves the metrics without TLS, and `remote=ADDRESS` with TLS.
//! - `etcd=URL` follows the health that etcd reports there, and relays its metrics.
//! - `backups` says that the operator has asked for backups.
//! - `ca-change=SECONDS` says when the charm will next switch to another CA, in Unix time.
//! - `shared=BEGIN..END` is the lifetime of the server CA's shared client certificate, which this service cannot read.
//! - `client=NAME:BEGIN..END` is the lifetime of a named client's certificate.
//! - `diverged` says that a comparison has found this member's data wrong, or no majority for any.
//! - `log` copies etcd's log from the journal to a file.

mod confinement;
mod health;
mod log;
mod metrics;
mod server;

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::tls::Validity;
use futures_util::future::try_join_all;

/// The argument that makes `dispatch` run as this service.
pub const ARGUMENT: &str = "monitor";

/// Runs the tasks that the arguments name, until systemd stops the service.
pub async fn run(arguments: impl Iterator<Item = String>) -> Result<()> {
    if let Err(error) = confinement::restrict_reading() {
        tracing::warn!("cannot give up read access to etcd's data: {error:#}");
    }
    let mut settings = metrics::Settings::default();
    let mut tasks = Vec::new();
    for argument in arguments {
        match argument.split_once('=') {
            Some(("ca-change", at_s)) => settings.ca_change_s = Some(at_s.parse()?),
            Some(("shared", life)) => settings.shared = Some(validity(life)?),
            Some(("client", client)) => {
                let (name, life) = client.split_once(':').context("client= needs NAME:BEGIN..END")?;
                settings.clients.insert(name.to_owned(), validity(life)?);
            }
            Some(("etcd", url)) => {
                settings.etcd_url = Some(url.to_owned());
                tasks.push(argument);
            }
            None if argument == "diverged" => settings.has_diverged = true,
            None if argument == "backups" => settings.has_store = true,
            _ => tasks.push(argument),
        }
    }
    let task = async |argument: String| match argument.split_once('=') {
        Some(("local", address)) => server::serve(address.parse()?, false, settings.clone()).await,
        Some(("remote", address)) => server::serve(address.parse()?, true, settings.clone()).await,
        Some(("etcd", url)) => health::follow(url).await,
        None if argument == "log" => log::copy().await,
        _ => bail!("cannot use the argument {argument:?}"),
    };
    try_join_all(tasks.into_iter().map(task)).await.map(drop)
}

fn validity(text: &str) -> Result<Validity> {
    let (begin, end) = text.split_once("..").context("a certificate's lifetime must be BEGIN..END")?;
    Ok(Validity { not_before_s: begin.parse()?, not_after_s: end.parse()? })
}
