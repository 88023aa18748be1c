//! The checks of etcd in the CIS Kubernetes Benchmark, by their numbers there. Pure.

use etcd_charm_ports::etcd::{PortSecurity, Transport};

use crate::relations::port_trust::Anchor;
use crate::world::World;

/// What a check has found, in kube-bench's words.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Outcome {
    /// It is as the benchmark asks.
    #[display("PASS")]
    Pass,
    /// It is not; with the cause or the remedy.
    #[display("FAIL")]
    Fail(String),
    /// An auditor has to judge it; with what they need to know.
    #[display("WARN")]
    Warn(String),
}

/// One recommendation of the benchmark.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// Such as `2.1`.
    pub number: &'static str,
    /// What it asks for.
    pub title: &'static str,
    /// What was found.
    pub outcome: Outcome,
}

/// The directory `member`, which has all of etcd's data. snapd decides the mode of the one above it.
#[derive(Debug, Clone)]
pub struct DataDirectory {
    /// Where it is.
    pub path: String,
    /// Its permission bits.
    pub mode: u32,
    /// Whose it is.
    pub owner: DataOwner,
}

/// The owner of the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataOwner {
    /// The user `etcd` and its group.
    Etcd,
    /// The user as which the charm runs etcd.
    Root,
    /// Any other user, by its id.
    Other(u32),
}

/// All checks. `transport` is from the file on which the server runs.
pub fn checks(w: &World, transport: &Transport, data: &DataDirectory) -> Vec<Check> {
    let (clients, peers) = (&transport.clients, &transport.peers);
    let check = |number, title, outcome| Check { number, title, outcome };
    vec![
        check("1.1.11", "Only its owner can enter the data directory", is_private(data)),
        check("1.1.12", "The data directory belongs to etcd:etcd", has_own_user(data)),
        check("2.1", "The client port has a certificate and a key", has_pair(clients)),
        check("2.2", "Clients need a certificate", asks_every_client(w, clients)),
        check("2.3", "The client port does not use auto-tls", is_signed(clients)),
        check("2.4", "The peer port has a certificate and a key", has_pair(peers)),
        check("2.5", "Members need a certificate", asks_for_certificates(peers)),
        check("2.6", "The peer port does not use auto-tls", is_signed(peers)),
        check("2.7", "etcd has a CA of its own", trusts_only_its_own(w)),
    ]
}

/// The counts, as kube-bench prints them: scripts look for `0 checks FAIL`.
pub fn summary(checks: &[Check]) -> String {
    let mut text = "== Summary ==\n".to_owned();
    for word in ["PASS", "FAIL", "WARN", "INFO"] {
        let count = checks.iter().filter(|check| check.outcome.to_string() == word).count();
        text += &format!("{count} checks {word}\n");
    }
    text
}

impl Check {
    /// The outcome and the title, and then what there is to say about it.
    pub fn line(&self) -> String {
        let Check { number, title, outcome } = self;
        match outcome {
            Outcome::Pass => format!("[{outcome}] {number} {title}"),
            Outcome::Fail(note) | Outcome::Warn(note) => format!("[{outcome}] {number} {title}: {note}"),
        }
    }
}

fn demand(holds: bool, fault: &str) -> Outcome {
    if holds { Outcome::Pass } else { Outcome::Fail(fault.to_owned()) }
}

fn is_private(DataDirectory { path, mode, .. }: &DataDirectory) -> Outcome {
    demand(mode & 0o077 == 0, &format!("its mode is {mode:o}; run chmod 700 {path}"))
}

fn has_own_user(data: &DataDirectory) -> Outcome {
    match data.owner {
        DataOwner::Etcd => Outcome::Warn(format!(
            "etcd:etcd owns it, but etcd runs as root in its snap or sandbox and cannot use it; run chown -R \
             root:root {}",
            data.path
        )),
        DataOwner::Root => Outcome::Warn(
            "it belongs to root, because etcd runs as root in its snap or sandbox, which a refresh back \
             to an earlier version needs; kube-bench fails this check, but do not change the owner"
                .to_owned(),
        ),
        DataOwner::Other(id) => {
            Outcome::Fail(format!("it belongs to user {id}; run chown -R root:root {}", data.path))
        }
    }
}

fn has_pair(port: &PortSecurity) -> Outcome {
    let is_set = |file: &Option<String>| file.as_ref().is_some_and(|path| !path.is_empty());
    demand(is_set(&port.cert_file) && is_set(&port.key_file), "etcd.conf.yml lacks cert-file or key-file")
}

fn asks_for_certificates(port: &PortSecurity) -> Outcome {
    demand(port.client_cert_auth, "client-cert-auth is off in etcd.conf.yml")
}

fn asks_every_client(w: &World, port: &PortSecurity) -> Outcome {
    let mut urls = w.host.valid_config().into_iter().flat_map(|file| &file.listen_client_urls);
    match urls.find(|url| url.starts_with("http://")) {
        Some(url) => {
            Outcome::Fail(format!("{url} does not require a certificate; set bind_with_insecure_http=false"))
        }
        None => asks_for_certificates(port),
    }
}

fn is_signed(port: &PortSecurity) -> Outcome {
    demand(!port.auto_tls, "auto-tls is on in etcd.conf.yml")
}

/// The charm cannot know for whom else a related authority signs.
fn trusts_only_its_own(w: &World) -> Outcome {
    let ports = &w.host.tls.port_trust;
    let trusts_server_ca =
        ports.admits(&Anchor::ServerCaForClients) || ports.admits(&Anchor::ServerCaForMembers);
    if trusts_server_ca && !w.server_ca.is_internal() {
        let note = "etcd trusts the related certificate provider, which may also sign certificates for other \
            applications; set client_authority=own";
        return Outcome::Warn(note.to_owned());
    }
    Outcome::Pass
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::{settled, three};
    use crate::world::ConfigFile;

    fn of(file: &str, mode: u32, owner: DataOwner) -> Vec<Check> {
        let mut w = settled(0, &three());
        w.host.server.config = Some(ConfigFile::new(file));
        checks(
            &w,
            &Transport::read(file).unwrap(),
            &DataDirectory { path: "/data/member".into(), mode, owner },
        )
    }

    fn failed(checks: &[Check]) -> Vec<&'static str> {
        checks.iter().filter(|one| matches!(one.outcome, Outcome::Fail(_))).map(|one| one.number).collect()
    }

    #[test]
    fn the_charms_own_file_fails_no_check() {
        let w = settled(0, &three());
        let checks = of(w.host.config_text().unwrap(), 0o700, DataOwner::Root);
        assert_eq!(
            summary(&checks),
            "== Summary ==\n7 checks PASS\n0 checks FAIL\n2 checks WARN\n0 checks INFO\n"
        );
    }

    #[test]
    fn each_fault_fails_its_own_check() {
        let good = "{cert-file: a, key-file: b, client-cert-auth: true}";
        let file = |clients: &str, peers: &str| {
            format!("client-transport-security: {clients}\npeer-transport-security: {peers}\n")
        };
        for (bad, on_clients, on_peers) in [
            ("{cert-file: a, client-cert-auth: true}", "2.1", "2.4"),
            ("{cert-file: a, key-file: b}", "2.2", "2.5"),
            ("{cert-file: a, key-file: b, client-cert-auth: true, auto-tls: true}", "2.3", "2.6"),
        ] {
            assert_eq!(failed(&of(&file(bad, good), 0o700, DataOwner::Etcd)), [on_clients]);
            assert_eq!(failed(&of(&file(good, bad), 0o700, DataOwner::Etcd)), [on_peers]);
        }
        let plain = file(good, good) + "listen-client-urls: http://127.0.0.1:4001\n";
        assert_eq!(failed(&of(&plain, 0o700, DataOwner::Root)), ["2.2"]);
        assert_eq!(failed(&of(&file(good, good), 0o750, DataOwner::Other(1000))), ["1.1.11", "1.1.12"]);
    }
}
