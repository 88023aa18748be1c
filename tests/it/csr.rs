//! An authority that signs requests: keys stay on their units, renewals interrupt nobody, and it can replace
//! one that creates keys.

use std::collections::BTreeSet;

use crate::certificates::{SIGNERS_CLIENTS, assert_identities_stay, in_use, shared};
use crate::sim::{Kind, Model, RESTART_MS, Writer, wait_until};
use crate::{NEWEST, OLD, PRESENT};

const COMMON: &str = "/var/snap/etcd/common";
const REQUEST: &str = "/var/lib/etcd-charm/request.json";
/// Lifetime of certificates in seconds, for tests of their renewal.
const SHORT_S: &str = "45";

/// A model with the authority, not yet related to anything.
fn with_authority(kind: Kind) -> Model {
    let model = Model::with_quick_retries(kind);
    model.deploy_charm("csr-provider", "csr-provider");
    model
}

fn file(model: &Model, unit: &str, name: &str) -> String {
    model.shell(unit, &format!("cat {COMMON}/{name}"))
}

/// Every unit has a certificate from this authority for its own key, and all share one client certificate.
fn assert_each_has_its_own(model: &Model) {
    let units = model.units("etcd");
    for unit in &units {
        let verify = format!(
            "cd {COMMON}; {} >/tmp/shared; openssl verify -CAfile ca.crt -untrusted server.crt server.crt /tmp/shared",
            shared("certificate")
        );
        assert_eq!(model.shell(unit, &verify), "server.crt: OK\n/tmp/shared: OK\n", "{unit}");
        assert_eq!(file(model, unit, "ca.crt").matches("BEGIN").count(), 1, "{unit} trusts one authority");
        assert_eq!(file(model, unit, "server.crt").matches("BEGIN").count(), 2, "its chain is included");
        let modes = model.shell(unit, &format!("stat -c %a {COMMON}/*.key {REQUEST} | uniq"));
        assert_eq!(modes, "600\n", "{unit}");
    }
    let different =
        |command: &str| units.iter().map(|unit| model.shell(unit, command)).collect::<BTreeSet<_>>().len();
    assert_eq!((different(&format!("cat {COMMON}/server.key")), different(&shared("key"))), (units.len(), 1));
    let shown = model.run(&["show-unit", "csr-provider/0"]);
    assert!(shown.contains("certificate_signing_requests"), "{shown}");
    assert!(!shown.contains("common_name"), "the older request has served: {shown}");
}

#[test]
fn each_unit_requests_its_own_certificate_and_the_leader_those_of_clients() {
    let model = with_authority(OLD.without_waking());
    model.deploy_etcd_with(3, SIGNERS_CLIENTS);
    // The leader is killed wherever it creates, publishes or shares something; so is one of the others.
    for (unit, step) in [("etcd/0", "4"), ("etcd/2", "7")] {
        model.kill_hooks(unit, &["--call", "3", "--step", step, "--after"]);
    }
    model.integrate("etcd", "csr-provider").settle(3);
    model.assert_hooks_were_killed();
    let writer = Writer::deploy(&model);
    assert_each_has_its_own(&model);
    model.assert_known_by_their_own(&["consumer"]);
    // The unit that requested the clients' certificates is removed: all certificates stay valid.
    let own = || model.shell("consumer/0", "cat /var/lib/consumer/client.crt");
    let client_of = |unit| model.shell(unit, &shared("certificate"));
    let (client, consumer, pids) = (client_of("etcd/1"), own(), model.server_pid("etcd/1"));
    model.remove_units(&["etcd/0"], 2);
    assert_eq!((client_of("etcd/2"), model.server_pid("etcd/1")), (client, pids));
    model.assert_known_by_their_own(&["consumer"]);
    assert_eq!(own(), consumer);
    writer.stop(2500);
}

fn nonsense_is_refused_until_it_is_taken_back(model: &Model) {
    let before = (file(model, "etcd/0", "server.crt"), model.server_pid("etcd/0"));
    let nonsense = "relation-set -r $(relation-ids certificates) --app certificates=nonsense";
    model.exec("csr-provider/0", nonsense);
    let refused =
        "Certificate from csr-provider cannot be used: its response \"certificates\" cannot be parsed";
    model.wait_all_blocked(refused);
    model.check("csr-provider").settle(1);
    assert_eq!((file(model, "etcd/0", "server.crt"), model.server_pid("etcd/0")), before);
}

/// etcd does not ask an authority whether a certificate has been revoked: the operator has to be told.
fn what_is_withdrawn_is_used_until_it_is_given_again(model: &Model) {
    let before = (file(model, "etcd/0", "server.crt"), model.server_pid("etcd/0"));
    let nothing = "relation-set -r $(relation-ids certificates) --app certificates=[]";
    model.exec("csr-provider/0", nothing);
    let withdrawn = "csr-provider withdrew the certificate of the server, which stays in use until replaced";
    model.wait_all_blocked(withdrawn);
    assert_eq!((file(model, "etcd/0", "server.crt"), model.server_pid("etcd/0")), before);
    assert!(model.etcdctl("etcd/0", "endpoint health").contains("is healthy"));
    model.assert_known_by_their_own(&["consumer"]);
    model.check("csr-provider").settle(1);
    assert_eq!((file(model, "etcd/0", "server.crt"), model.server_pid("etcd/0")), before);
}

mod long {
    use super::*;
    use crate::certificates::{SHORT_DELAY, authorities};

    /// Waits until every unit and the consumer have one CA, which is not the one `before`.
    fn await_next_ca(model: &Model, before: &str) {
        let units = model.units("etcd");
        wait_until("the next CA everywhere", || {
            model.check_all().wait_all_idle();
            let ca = model.shell("consumer/0", "cat /var/lib/consumer/ca.crt");
            let is_next = ca != before && ca.matches("BEGIN").count() == 1;
            is_next && units.iter().all(|unit| file(model, unit, "ca.crt") == ca)
        });
        model.settle(units.len());
    }

    /// A new unit is the first to meet the second CA, and a new name brings the third.
    #[test]
    fn units_of_different_ages_follow_two_quiet_renewals_of_the_ca() {
        let model = Model::with_quick_retries(PRESENT.without_waking());
        model.deploy_charm("authority", "ca");
        model.deploy_etcd_with(1, SIGNERS_CLIENTS);
        model.integrate("etcd", "ca").configure(SHORT_DELAY).settle(1);
        for (units, validity) in [(2, "validity=7776000"), (3, "validity=2592000")] {
            model.run(&["config", "ca", validity]);
            model.wait_idle("ca");
            model.add_units(1).settle(units);
        }
        let writer = Writer::deploy(&model);

        let first = authorities(&model);
        model.run_action("ca/0", &["renew-ca"]);
        model.add_units(1).wait_all_idle();
        await_next_ca(&model, &first);

        let second = authorities(&model);
        model.run_action("etcd/1", &["package-client-credentials"]);
        model.run_action("ca/0", &["renew-ca"]);
        model.configure("extra_sans=etcd.example.com");
        wait_until("the notice on every unit", || {
            model.check_all().wait_all_idle();
            model.units("etcd").iter().all(|unit| model.shown(unit).contains("ca has a new CA"))
        });
        let checkup = model.run_action("etcd/1", &["checkup"]);
        let finding = checkup["checks"]["certificates"].as_str().unwrap();
        assert!(finding.contains("lacks etcd.example.com from extra_sans until "), "{finding}");
        let with_packed = "cd $(mktemp -d) && tar xzf ~ubuntu/etcd_credentials.tar.gz && \
            curl -fsS --noproxy '*' --capath . --cacert ca.crt --cert client.crt --key client.key https://127.0.0.1:2379/version";
        model.shell("etcd/1", with_packed);
        wait_until("credentials that outlast the change", || {
            model.check_all().wait_all_idle();
            model.run_action("etcd/1", &["package-client-credentials"])["expires-because"]
                == "the certificate expires"
        });
        model.configure("ca_change_delay=0");
        await_next_ca(&model, &second);
        model.shell("etcd/1", with_packed);

        writer.stop(RESTART_MS);
        model.assert_known_by_their_own(&["consumer"]);
        model.assert_one_cluster();
        model.assert_no_hook_failed();
    }

    #[test]
    fn short_lived_certificates_are_renewed_without_a_restart() {
        let model = with_authority(PRESENT.without_waking());
        model.deploy_etcd_with(1, SIGNERS_CLIENTS);
        model.integrate("etcd", "csr-provider").settle(1);
        let writer = Writer::deploy(&model);
        let started = model.server_pid("etcd/0");
        let mut seen = [BTreeSet::new(), BTreeSet::new(), BTreeSet::new()];
        model.assert_known_by_their_own(&["consumer"]);
        model.run(&["config", "csr-provider", &format!("validity={SHORT_S}")]);
        // The long-lived certificates, their replacements, and two renewals of each.
        wait_until("two renewals of each certificate", || {
            for (seen, one) in seen.iter_mut().zip(in_use(&model, &["consumer"])) {
                seen.insert(one);
            }
            model.check_all();
            seen.iter().all(|certificates| certificates.len() >= 4)
        });
        assert_eq!(model.server_pid("etcd/0"), started);
        writer.stop(2000);
        model.run(&["config", "csr-provider", "--reset", "validity"]);
        model.wait_all_idle();
        model.settle(1);
        nonsense_is_refused_until_it_is_taken_back(&model);
        what_is_withdrawn_is_used_until_it_is_given_again(&model);
        assert_each_has_its_own(&model);
        model.assert_no_hook_failed();
    }

    /// Like the Vault charms, it signs with an intermediate CA, and ignores other keys without a word.
    #[test]
    fn an_authority_that_signs_only_rsa_issues_and_renews_every_certificate() {
        let model = Model::with_quick_retries(PRESENT.without_waking());
        model.deploy_charm("authority", "vault");
        model.run(&[
            "config",
            "vault",
            "rsa-only=true",
            "report-errors=false",
            "intermediate=true",
            "validity=120",
        ]);
        model.deploy_etcd_with(1, SIGNERS_CLIENTS);
        model.deploy_consumer("consumer");
        model.integrate("etcd", "vault").settle(1);
        model.assert_known_by_their_own(&["consumer"]);
        let (first, started) = (in_use(&model, &["consumer"]), model.server_pid("etcd/0"));
        model.run(&["config", "vault", "--reset", "validity"]);
        let writer = Writer::start(&model, "consumer/0");
        wait_until("the renewal of every certificate", || {
            model.check_all();
            in_use(&model, &["consumer"]).iter().all(|one| !first.contains(one))
        });
        model.settle(1);
        writer.stop(2000);
        assert_identities_stay(&model, &["consumer"]);
        assert_eq!(model.server_pid("etcd/0"), started);
        model.assert_no_hook_failed();
    }

    #[test]
    fn an_authority_that_signs_requests_replaces_one_that_creates_keys() {
        let model = with_authority(NEWEST);
        model.deploy_easyrsa();
        model.deploy_etcd_with(3, SIGNERS_CLIENTS);
        model.integrate("etcd", "easyrsa").settle(3);
        model.configure(crate::certificates::SHORT_DELAY);
        let writer = Writer::deploy(&model);
        let before = file(&model, "etcd/0", "ca.crt");
        model.remove_relation("etcd", "easyrsa");
        let missing = "Missing relation to certificate authority.";
        model.wait_all_blocked(missing);
        model.wait_all_idle();
        model.integrate("etcd", "csr-provider");
        wait_until("another authority", || file(&model, "etcd/0", "ca.crt") != before);
        model.settle(3);
        wait_until("the old authority to be dropped", || {
            model.units("etcd").iter().all(|unit| file(&model, unit, "ca.crt").matches("BEGIN").count() == 1)
        });
        model.assert_known_by_their_own(&["consumer"]);
        writer.stop(RESTART_MS);
        assert_each_has_its_own(&model);
    }
}
