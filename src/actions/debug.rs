//! `debug`: everything that remote support needs to understand this unit, in one private archive without
//! secrets. If something cannot be collected, the archive says so in its place.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, bail};
use etcd_charm_backups::snapshot::archive;
use etcd_charm_ports::digest::{hex, sha256};
use etcd_charm_ports::host::{self, IfRefused, disk, files, record};
use etcd_charm_ports::juju::{Context, Tools};
use etcd_charm_ports::paths::backups::{REPORT, REPORTS, SETTINGS};
use etcd_charm_ports::paths::{COMMON, DATA};
use etcd_charm_ports::tls::{Certificate, key_matches};
use etcd_charm_ports::{clock, etcd, times};
use etcd_charm_rules::options::redact_option;
use etcd_charm_rules::relations::azure::AzureKey;
use etcd_charm_rules::state;
use etcd_charm_rules::world::backups::{Location, Settings};
use etcd_charm_rules::world::{Credentials, Host, Membership, PortTrust};
use time::OffsetDateTime;

use super::redact::redact;
use super::report::{HOME, Report, Results, copy_warning, hand_out};
use super::{alarms, cluster};
use crate::observe::Local;
use crate::servers::Servers;

/// Lines of each service's log.
const LINES: usize = 2000;
/// Files and directories listed at most, over all trees: etcd's own has a few dozen.
const ENTRIES: usize = 2000;

pub(super) async fn run(context: &Context, look: &Result<Local>, tools: &Tools) -> Result<Report> {
    let now_s = clock::now_s();
    let path = format!("{HOME}/etcd-debug-{}.tar.gz", times::in_file_name(now_s));
    let mut parts = parts(context, look, now_s).await;
    parts.push(("options.txt", or_error(options(tools).await)));
    // The settings are read directly, because the journal is collected even if the machine cannot be inspected.
    let backups: Option<Settings> = record::read(SETTINGS).ok().flatten();
    let mut secrets = secrets(look);
    secrets.extend(backups.iter().flat_map(backup_secrets));
    let packed = pack(&parts, &secrets)?;
    hand_out(&path, &packed, IfRefused::Continue)?;
    let mut results = Results::from_iter(copy_warning(&context.unit, Path::new(&path)));
    results.extend([
        ("sha256".to_owned(), hex(sha256(&packed))),
        ("copy.cmd".to_owned(), format!("juju scp {}:{path} .", context.unit)),
        ("path".to_owned(), path),
    ]);
    Ok(Report::of(results))
}

/// A name in the archive, and its text.
type Part = (&'static str, String);

async fn parts(context: &Context, look: &Result<Local>, now_s: u64) -> Vec<Part> {
    let service = host::etcd_service();
    let state = match service.state().await {
        Ok(state) => format!("{state:#?}\n"),
        Err(error) => format!("cannot be queried: {error}\n"),
    };
    let (etcd, certificates, config, metrics) = match look {
        Ok(look) => {
            let config = look.host.config_text().unwrap_or("there is no configuration file\n").to_owned();
            let certificates = certificates(look.host.tls.credentials.as_ref()) + &port_trust(&look.host);
            (members(look).await, certificates, config, or_error(metrics(&look.host).await))
        }
        Err(error) => {
            let why = format!("cannot inspect this machine: {error:#}\n");
            (why.clone(), why.clone(), why.clone(), why)
        }
    };
    let data = look.as_ref().map_or(DATA, |look| look.host.disk.place.data.as_str());
    vec![
        ("versions.txt", versions(context, look, now_s)),
        ("members.txt", etcd),
        ("certificates.txt", certificates),
        ("etcd.conf.yml", config),
        ("service.txt", state),
        ("journal.txt", or_error(service.journal_tail(LINES, etcd::without_values).await)),
        ("metrics.txt", metrics),
        ("backup-journal.txt", or_error(host::BACKUPS.service().journal_tail(LINES, str::to_owned).await)),
        ("backup-report.txt", or_error(backup_report())),
        ("waker-journal.txt", or_error(host::WAKER.service().journal_tail(LINES, str::to_owned).await)),
        ("files.txt", listing(&[COMMON, DATA, data, state::HOME])),
    ]
}

fn or_error(text: Result<String>) -> String {
    text.unwrap_or_else(|error| format!("cannot be read: {error:#}\n"))
}

async fn options(tools: &Tools) -> Result<String> {
    let mut text = String::new();
    for (name, value) in tools.config().await? {
        let value = value.as_str().map_or_else(|| value.to_string(), redact_option);
        text += &format!("{name}: {value}\n");
    }
    Ok(text)
}

async fn metrics(host: &Host) -> Result<String> {
    let credentials = host.client_credentials().context(cluster::NO_CERTIFICATES)?;
    let client = Servers::local(host, None).own_server(&credentials).await?;
    Ok(client.context("etcd is not responding on this unit")?.metrics().await?)
}

fn backup_report() -> Result<String> {
    let report = record::text(format!("{REPORTS}/{REPORT}"))?;
    Ok(report.unwrap_or_else(|| "the backup service has written no report\n".to_owned()))
}

/// A backup store may repeat a credential in an error, which the service then logs. [`redact`] recognizes age keys itself.
fn backup_secrets(settings: &Settings) -> Vec<&str> {
    match &settings.location {
        Location::Directory(_) => Vec::new(),
        Location::Bucket(bucket) => vec![&bucket.access_key.0, &bucket.secret_key.0],
        Location::Container(container) => {
            let (AzureKey::Account(key) | AzureKey::Signature(key)) = &container.key;
            vec![&key.0]
        }
    }
}

/// Everything is redacted first. If a private key gets past that, no archive is created.
fn pack(parts: &[Part], secrets: &[&str]) -> Result<Vec<u8>> {
    let clean: Vec<Part> = parts.iter().map(|(name, text)| (*name, redact(text, secrets))).collect();
    if let Some((name, _)) = clean.iter().find(|(_, text)| text.contains("PRIVATE KEY")) {
        bail!("cannot create the bundle: {name} would contain a private key");
    }
    archive::pack(clean.iter().map(|(name, text)| (*name, text.as_str())))
        .context("cannot create the bundle's archive")
}

fn secrets(look: &Result<Local>) -> Vec<&str> {
    let config = look.as_ref().ok().and_then(|look| look.host.config_text()).unwrap_or_default();
    config
        .lines()
        .filter_map(|line| line.trim().strip_prefix("initial-cluster-token:"))
        .map(|value| value.trim().trim_matches(['"', '\'']))
        .collect()
}

fn versions(context: &Context, look: &Result<Local>, now_s: u64) -> String {
    let file = |path: &str| fs::read_to_string(path).unwrap_or_else(|error| format!("{path}: {error}\n"));
    let snap = match look {
        Ok(look) => format!("{:?}; releases: {:?}", look.host.software.snap, look.host.software.releases),
        Err(_) => "unknown".to_owned(),
    };
    // Known problems of the running etcd.
    let advice = || etcd::concern(&look.as_ref().ok()?.etcd.own_server.status()?.version, now_s);
    format!(
        "time: {}\nunit: {}\njuju: {}\ncharm: {}\nsnap: {snap}\nadvice: {}\nkernel: {}\n{}",
        utc(i64::try_from(now_s).unwrap_or(0)),
        context.unit,
        context.juju,
        env!("CARGO_PKG_VERSION"),
        advice().unwrap_or_else(|| "none".to_owned()),
        file("/proc/sys/kernel/osrelease"),
        file("/etc/os-release"),
    )
}

async fn members(look: &Local) -> String {
    let mut text = match &look.etcd.membership {
        Membership::Confirmed(_) => "members, confirmed by a quorum:\n".to_owned(),
        Membership::Unconfirmed { cause, .. } => format!("no quorum: {cause}\nlast known members:\n"),
        Membership::NobodyToAsk => "no member is known\n".to_owned(),
    };
    for member in look.etcd.membership.last_known() {
        let status = look.status_of(member).await;
        let health = look.etcd.health.get(&member.id);
        text += &format!("\n{}: {health:?}\n{member:#?}\n{status:#?}\n", cluster::name(member));
    }
    let host = &look.host;
    let (alarms, own_server) = (alarms::told(&look.etcd.alarms), &look.etcd.own_server);
    text + &format!(
        "\nalarms: {alarms}\nown server: {own_server:#?}\nservice: {:?}\nplace: {}\ndata: {:?}\nold data: {:?}\nowner: {:?}\nrestart due: {:?}\n",
        host.server.service,
        host.disk.place,
        host.disk.data,
        host.disk.kept,
        host.disk.owner,
        host.server.restart_due.map(|due| due.to_string())
    )
}

fn certificates(credentials: Option<&Credentials>) -> String {
    let Some(pem) = credentials else { return "some or all certificates are missing\n".to_owned() };
    let mut text = String::new();
    let mut chains = vec![("ca.crt", &pem.ca), ("server.crt", &pem.server_certificate)];
    let mut pairs = vec![("server.key", &pem.server_certificate, &pem.server_key)];
    if let Some(shared) = &pem.shared {
        chains.push(("the shared client certificate", &shared.certificate));
        pairs.push(("the shared client key", &shared.certificate, &shared.key));
    }
    for (name, chain) in chains {
        text += &match Certificate::parse_chain(chain) {
            Ok(chain) => chain.iter().map(|certificate| describe(name, certificate)).collect::<String>(),
            Err(error) => format!("{name}: {error}\n\n"),
        };
    }
    for (name, certificate, key) in pairs {
        let fits = key_matches(certificate, key);
        let fits = fits.map_or_else(|error| error.to_string(), |()| "matches its certificate".to_owned());
        text += &format!("{name}: {fits}\n");
    }
    text
}

fn port_trust(host: &Host) -> String {
    let PortTrust { files: [peers, clients], member, client, revoked, .. } = &host.tls.port_trust;
    let client = client.as_ref().map_or("", |pair| &pair.certificate);
    let all = [("peer-ca.crt", peers.as_str()), ("client-ca.crt", clients), ("client.crt", client)];
    let chain = |(name, pem)| {
        Certificate::parse_chain(pem).unwrap_or_default().into_iter().map(move |one| (name, one))
    };
    let all = all.into_iter().flat_map(chain).chain(member.clone().map(|member| ("peer.pem", member)));
    format!("\n{}revoked: {revoked:?}\n", all.map(|(name, one)| describe(name, &one)).collect::<String>())
}

fn describe(name: &str, certificate: &Certificate) -> String {
    let addresses: Vec<String> = certificate.addresses.iter().map(ToString::to_string).collect();
    format!(
        "{name}: {}\n  issuer: {}\n  valid: {} to {}\n  names: {}\n  addresses: {}\n  for servers: {}, for clients: {}, authority: {}\n  sha256: {}\n\n",
        certificate.subject,
        certificate.issuer,
        utc(certificate.not_before_s),
        utc(certificate.not_after_s),
        certificate.dns_names.join(" "),
        addresses.join(" "),
        certificate.for_servers,
        certificate.for_clients,
        certificate.is_ca,
        certificate.fingerprint,
    )
}

fn utc(seconds: i64) -> String {
    OffsetDateTime::from_unix_timestamp(seconds).map_or_else(|_| seconds.to_string(), |time| time.to_string())
}

/// Names, modes, owners and sizes, never content.
fn listing(roots: &[&str]) -> String {
    let mut text = String::new();
    let mut left = ENTRIES;
    for (place, root) in roots.iter().enumerate() {
        if roots[..place].contains(root) {
            continue;
        }
        text += &match disk::free(root) {
            Ok(free) => format!("{root} ({} MiB free)\n", free.bytes >> 20),
            Err(error) => format!("{root}: {error}\n"),
        };
        walk(Path::new(root), &mut text, &mut left);
    }
    text
}

fn walk(directory: &Path, text: &mut String, left: &mut usize) {
    for name in files::list(directory).unwrap_or_default() {
        if *left == 0 {
            return;
        }
        *left -= 1;
        let path = directory.join(&name);
        let meta = fs::symlink_metadata(&path);
        *text += &match &meta {
            Ok(meta) => {
                let (mode, owner, size) = (meta.mode() & 0o7777, meta.uid(), meta.size());
                let end = if meta.is_dir() { "/" } else { "" };
                format!("{mode:04o} {owner:>5} {size:>12} {}{end}\n", path.display())
            }
            Err(error) => format!("{}: {error}\n", path.display()),
        };
        if meta.is_ok_and(|meta| meta.is_dir()) {
            walk(&path, text, left);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use etcd_charm_rules::relations::certificates::Pair;

    use super::*;

    const KEY: &str = include_str!("../../crates/ports/src/tls/fixtures/rsa.pkcs1.key");

    fn unpacked(packed: &[u8]) -> String {
        let mut text = String::new();
        flate2::read::GzDecoder::new(packed).read_to_string(&mut text).unwrap();
        text
    }

    #[test]
    fn no_key_and_no_token_leaves_the_machine() {
        let config = "name: etcd0\ninitial-cluster-token: Tok-3n\n";
        let journal = format!("started with Tok-3n\n{KEY}{{\"initial-cluster-token\":\"another\"}}\n");
        let packed = pack(&[("etcd.conf.yml", config.to_owned()), ("journal.txt", journal)], &["Tok-3n"]);
        let text = unpacked(&packed.unwrap());
        assert!(text.contains("name: etcd0") && text.contains("started with <redacted>"), "{text}");
        for secret in ["PRIVATE KEY", KEY.lines().nth(1).unwrap(), "Tok-3n", "another"] {
            assert!(!text.contains(secret), "{secret}: {text}");
        }
    }

    #[test]
    fn certificates_are_described_without_their_keys() {
        let text = certificates(Some(&Credentials {
            ca: include_str!("../../crates/ports/src/tls/fixtures/ecdsa.crt").to_owned(),
            server_certificate: include_str!("../../crates/ports/src/tls/fixtures/rsa.crt").to_owned(),
            server_key: KEY.to_owned(),
            shared: Some(Pair { certificate: "nonsense".to_owned(), key: KEY.to_owned() }),
        }));
        assert!(text.contains("addresses: 10.0.0.1 fd00::1"), "{text}");
        assert!(text.contains("server.key: matches its certificate"), "{text}");
        assert!(
            text.contains("the shared client certificate: cannot find a PEM certificate in it"),
            "{text}"
        );
        assert!(!text.contains("-----"), "{text}");
    }

    #[tokio::test]
    async fn a_machine_that_cannot_be_inspected_still_gets_its_archive() {
        let variable = |name: &str| match name {
            "JUJU_UNIT_NAME" => Some("etcd/0".to_owned()),
            "JUJU_VERSION" => Some("3.6.0".to_owned()),
            "JUJU_CHARM_DIR" => Some("/tmp".to_owned()),
            "JUJU_DISPATCH_PATH" => Some("actions/debug".to_owned()),
            _ => None,
        };
        let context = Context::parse(variable, "dispatch").unwrap();
        let blind = Err(anyhow::anyhow!("no disk"));
        let parts = parts(&context, &blind, 0).await;
        let text = unpacked(&pack(&parts, &secrets(&blind)).unwrap());
        assert!(text.contains("unit: etcd/0") && text.contains("time: 1970-01-01"), "{text}");
        assert!(text.contains("cannot inspect this machine: no disk"), "{text}");
    }

    #[tokio::test]
    async fn earlier_copies_of_the_data_are_listed() {
        let w = etcd_charm_rules::rig::worlds::settled(0, &etcd_charm_rules::rig::worlds::three()[..1]);
        let mut look = Local::from(&w);
        let path = "/var/lib/etcd-charm/kept/member.removed-1".to_owned();
        look.host.disk.kept.copies =
            vec![etcd_charm_rules::world::KeptCopy { path: path.clone(), bytes: 5, is_near: true }];
        let text = members(&look).await;
        assert!(text.contains("old data: ") && text.contains(&path), "{text}");
    }

    #[test]
    fn a_listing_has_names_and_sizes_but_no_content() {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join("member")).unwrap();
        std::fs::write(home.path().join("member/db"), "content").unwrap();
        let root = home.path().display().to_string();
        let text = listing(&[&root, &root, "/no/such/place"]);
        assert_eq!(text.matches(" 7 ").count(), 1, "{text}");
        assert!(text.contains("/member/db\n") && !text.contains("content"), "{text}");
        assert!(text.contains("/no/such/place: "), "{text}");
    }
}
