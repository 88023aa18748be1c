//! `package-client-credentials`: everything that a person needs to reach this cluster from elsewhere, in one
//! private archive.

use anyhow::{Context as _, Error, Result, bail};
use etcd_charm_backups::snapshot::archive;
use etcd_charm_ports::digest::{hex, sha256};
use etcd_charm_ports::host::{IfRefused, files};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::times;
use etcd_charm_rules::decide::trust::access::people;
use etcd_charm_rules::decide::trust::certificates::notice;
use etcd_charm_rules::decide::trust::{ca_change, ca_schedule};
use etcd_charm_rules::issuing;
use etcd_charm_rules::relations::access::Holder;
use etcd_charm_rules::relations::certificates::Pair;
use etcd_charm_rules::relations::changes;
use etcd_charm_rules::world::{Membership, World};
use serde::{Deserialize, Serialize};

use super::call::{Call, Observed};
use super::clients;
use super::cluster::{NO_CERTIFICATES, why_silent};
use super::report::{Report, Results, hand_out};

/// The Python charm's path: `juju scp etcd/0:etcd_credentials.tar.gz .` finds it.
const ARCHIVE: &str = "/home/ubuntu/etcd_credentials.tar.gz";
/// The path that older instructions copy. It is only a link, so that removing [`ARCHIVE`] leaves no key.
const OLD_NAME: &str = "/home/ubuntu/etcd_client_credentials.tar.gz";

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Parameters {
    name: String,
    /// Juju may pass a whole number as 5.0.
    days: serde_json::Number,
    password_login: bool,
}

impl Default for Parameters {
    fn default() -> Parameters {
        Parameters { name: String::new(), days: 365.into(), password_login: false }
    }
}

/// Comes before anything that can fail. `juju run` exits with 0 after a failed action, so a script would otherwise hand
/// out the previous archive, with somebody else's key.
pub(super) fn remove_previous_archive() -> Result<()> {
    for path in [ARCHIVE, OLD_NAME] {
        files::remove_if_exists(path).with_context(|| format!("cannot remove the previous {path}"))?;
    }
    Ok(())
}

pub(super) async fn run(call: Call<'_>, observed: Observed, given: &Parameters) -> Result<Report> {
    let is_shared = given.name.is_empty();
    let world = call.on_leader(observed, "issue a named client certificate", " name=…", is_shared)?;
    let report = package(&world, given, call.tools).await?;
    // A person's pair works only once it has its user. The shared one needs no step.
    if !is_shared {
        call.tell_what_stands_now().await;
    }
    Ok(report)
}

async fn package(world: &World, given: &Parameters, tools: &Tools) -> Result<Report> {
    let credentials = world.host.tls.credentials.as_ref().context(NO_CERTIFICATES)?;
    if let Some(why) = why_silent(&world.etcd.own_server) {
        bail!("{why}");
    }
    let Membership::Confirmed(members) = &world.etcd.membership else {
        bail!("the cluster is not responding, so its addresses are unknown; run the health action");
    };
    let pair = match given.name.as_str() {
        "" if given.days.as_f64() != Parameters::default().days.as_f64() => {
            bail!(
                "days: the lifetime of the shared client certificate cannot be chosen; add name= to get a \
                 certificate with its own lifetime"
            )
        }
        "" if given.password_login => {
            bail!("password-login: also specify name=, so that the certificate can be revoked")
        }
        "" => shared(world, tools).await?,
        _ => named(world, given, tools).await?,
    };
    let mut endpoints: Vec<String> = members
        .iter()
        .filter(|member| !member.learner)
        .filter_map(|member| member.client_urls.first().cloned())
        .collect();
    endpoints.sort();
    let serves_v2 = world.host.valid_config().is_some_and(|config| config.enable_v2);
    let mut readme = readme(&endpoints.join(","), serves_v2);
    if given.password_login {
        readme += "\nThis certificate does not identify a user, and the charm has not created a user for it.\n\
                   Ask the cluster's administrator for a user and a password, and log in with: etcdctl --user NAME\n";
    }
    let packed = archive::pack([
        ("client.key", pair.key.as_str()),
        ("client.crt", &pair.certificate),
        ("ca.crt", &credentials.ca),
        ("README.txt", &readme),
        // The Python charm's archive has this folder. Scripts rely on either place.
        ("etcd_credentials/client.key", &pair.key),
        ("etcd_credentials/client.crt", &pair.certificate),
        ("etcd_credentials/ca.crt", &credentials.ca),
        ("etcd_credentials/README.txt", &readme),
    ])
    .context("cannot package the client credentials")?;
    hand_out(ARCHIVE, &packed, IfRefused::Fail)?;
    if let Err(error) = std::os::unix::fs::symlink(ARCHIVE, OLD_NAME) {
        tracing::warn!(%error, path = OLD_NAME, "cannot link the archive's older name");
    }
    let holder = if given.name.is_empty() { Holder::Shared } else { Holder::Person };
    let end = ca_schedule::packed_until(world, &pair.certificate, holder);
    let mut results = Results::from([
        ("expires".to_owned(), end.map(|end| times::day(end.at_s)).unwrap_or_default()),
        ("expires-because".to_owned(), end.map(|end| end.cause.to_string()).unwrap_or_default()),
        ("path".to_owned(), ARCHIVE.to_owned()),
        ("sha256".to_owned(), hex(sha256(&packed))),
        ("endpoints".to_owned(), endpoints.join(",")),
        ("copy.cmd".to_owned(), format!("juju scp {}:etcd_credentials.tar.gz .", world.unit)),
    ]);
    if ca_change::packs_old_server_ca(world) {
        let warning = "these credentials also trust the old server CA; issue them again after the CA rotation, once all \
            units are active";
        results.insert("warning".to_owned(), warning.to_owned());
    }
    Ok(Report::of(results))
}

/// The other units learn that somebody has it, so that a renewal of the server CA gets a notice.
async fn shared(world: &World, tools: &Tools) -> Result<Pair> {
    let pair = people::shared(world).map_err(Error::msg)?;
    let news = changes(&world.peers.own, &notice::record_packed(world, &pair));
    if let Some(relation) = &world.peers.relation
        && !news.is_empty()
    {
        tools
            .relation_set(relation, &news)
            .await
            .context("cannot record that client credentials were packaged")?;
    }
    Ok(pair)
}

/// It is recorded before anybody has it, so that it can always be revoked. A second pair leaves the first valid.
async fn named(world: &World, given: &Parameters, tools: &Tools) -> Result<Pair> {
    let Parameters { name, days, password_login } = given;
    let whole = days.as_f64().filter(|days| days.fract() == 0.0);
    let days = whole.with_context(|| format!("days: {days} is not a whole number"))? as i64;
    let (ca, until_s) = people::signing_ca_and_expiry(world, name, days).map_err(Error::msg)?;
    people::check_login(world, name, *password_login).map_err(Error::msg)?;
    people::check_restriction(world, name, *password_login).map_err(Error::msg)?;
    let pair = if *password_login {
        issuing::password_client(&ca, name, until_s)?
    } else {
        issuing::client(&ca, name, Some(until_s))?
    };
    let access = people::with_certificate(world, name, &pair.certificate);
    clients::record(world, &access, tools).await?;
    Ok(pair)
}

/// The commands can be copied into a shell in the directory with the unpacked archive. An etcdctl that speaks
/// only the v2 API gets 404 errors where that is not served.
fn readme(endpoints: &str, serves_v2: bool) -> String {
    let text = include_str!("../../templates/credentials-README.txt");
    let for_v2 = include_str!("../../templates/credentials-README-v2.txt");
    let not_served = "etcdctl 3.2 and earlier cannot use this cluster: it does not serve the v2 API.\n";
    let text = format!("{text}\n{}", if serves_v2 { for_v2 } else { not_served });
    text.replace("{endpoints}", endpoints)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_expanded_by_the_readers_shell() {
        let text = readme("https://10.0.0.1:2379", true);
        assert!(text.contains("export ETCDCTL_CACERT=\"$(pwd)/ca.crt\""));
        assert!(text.contains("export ETCDCTL_ENDPOINTS=https://10.0.0.1:2379\n"));
    }

    #[test]
    fn only_a_cluster_that_serves_v2_suits_an_old_etcdctl() {
        let (with, without) = (readme("https://a:1", true), readme("https://a:1", false));
        assert!(
            with.contains("export ETCDCTL_ENDPOINT=https://a:1\n") && with.contains("3.2 and earlier:\n")
        );
        assert!(!without.contains("ETCDCTL_ENDPOINT=") && without.ends_with("does not serve the v2 API.\n"));
        assert!(with.contains("\n\netcdctl 3.2") && without.contains("\n\netcdctl 3.2"));
    }
}
