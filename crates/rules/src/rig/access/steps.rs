//! What steps with real certificates leave on a machine and in the databags.

use etcd_charm_ports::juju::{Changes, Databag};
use etcd_charm_ports::tls::{self, Certificate};

use crate::decide::trust::access::{grants, last_steps};
use crate::issuing;
use crate::relations::access::Answer;
use crate::rig::worlds::written;
use crate::step::{LastStep, Step};
use crate::world::{CaDraft, ConfigFile, Credentials, Host, InstalledCertificates, RestartDue, World};

pub(super) fn install(host: &mut Host, files: Credentials) {
    host.tls.certificates = InstalledCertificates::of(&files);
    host.tls.credentials = Some(files);
}

/// Returns how many keys have changed.
pub(crate) fn write(bag: &mut Databag, changes: Changes) -> usize {
    let mut set = |(key, value): &(String, Option<String>)| match value {
        Some(value) => bag.insert(key.clone(), value.clone()).as_ref() != Some(value),
        None => bag.remove(key).is_some(),
    };
    changes.into_iter().filter(|change| set(change)).count()
}

/// Performs a step that only writes files.
pub(crate) fn write_files(w: &mut World, step: Step) {
    let mut restart = false;
    match step {
        Step::MakeGeneration(server_ca) => {
            w.host.tls.port_trust.record.draft =
                Some(CaDraft { authorities: issuing::generation(w.now_s).unwrap(), server_ca });
        }
        Step::WritePortTrust(change) => {
            if let Some(identity) = &change.identity {
                let [member, client] = issuing::identity(identity, w).unwrap();
                (w.host.tls.port_trust.member, w.host.tls.port_trust.client) =
                    (Certificate::leaf(&member.certificate), Some(client));
            }
            (restart, w.host.tls.port_trust.revoked) = (change.restart, Some(change.record.revoked.clone()));
            (w.host.tls.port_trust.record, w.host.tls.port_trust.files) = (change.record, change.files);
        }
        Step::MakeRequest { common_name, sans, .. } => {
            w.host.tls.request = Some(w.with_request(tls::Request::new(&common_name, &sans).unwrap()));
        }
        Step::WriteCredentials(files) => install(&mut w.host, files),
        Step::WriteTrusted { cas: ca, restart: is_due } => {
            let files = Credentials { ca, ..w.host.tls.credentials.clone().unwrap() };
            install(&mut w.host, files);
            restart = is_due;
        }
        Step::WriteConfig { settings, version, restart: is_due } => {
            (restart, w.host.server.config) = (is_due, Some(ConfigFile::new(settings.render(&version))));
        }
        other => assert!(written(&mut w.host, &other), "{other}"),
    }
    w.host.server.restart_due = w.host.server.restart_due.or(restart.then(RestartDue::default));
}

/// Performs the leader's last steps, and returns what it writes to the application's databag.
pub(crate) fn record_access(w: &mut World) -> Changes {
    let mut access = grants::current(w);
    if !w.leads() || access.authorities.is_none() {
        return Changes::new();
    }
    for step in last_steps::all(w, &access) {
        match step {
            LastStep::Sign { grant, name, ca } => {
                let pair = issuing::for_holder(access.grants[&grant].holder, &ca, &name).unwrap();
                access.grants.get_mut(&grant).unwrap().renew(pair.certificate, Some(pair.key));
            }
            LastStep::Answer { grant, contents, .. } => {
                let secrets = ["user", "tls"].map(|kind| format!("{grant} {kind}"));
                let answer = Answer { secrets, digest: Answer::digest(&contents) };
                access.grants.get_mut(&grant).unwrap().answer = Some(answer);
            }
            LastStep::RemoveSecretsExcept(_) => {}
        }
    }
    w.juju.peers.access = access;
    w.peers.access.write()
}
