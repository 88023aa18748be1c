//! The relation to the certificate authority comes and goes; etcd keeps serving.

use std::collections::BTreeSet;

use crate::sim::{Kind, Model, RESTART_MS, Writer, wait_until};
use crate::{PRESENT, on_kinds};

on_kinds!(another_authority_takes_over_under_load: OLD; ALL_WITHOUT_JUJU_4; full: NEXT);

/// Enough for a consumer that reads its files whenever they change, and short enough for a hook to wait for it.
pub const SHORT_DELAY: &str = "ca_change_delay=10s";
/// For `deploy`: clients get their certificates from the authority of the servers, as in a refreshed cluster.
pub const SIGNERS_CLIENTS: &[&str] = &["--config", "client_authority=relation"];
/// A consumer's certificate with its key.
const PAIR: &str = "cat /var/lib/consumer/client.crt /var/lib/consumer/client.key";

/// Takes three units, and adds a consumer.
pub fn the_authority_can_be_removed_and_related_again(model: &Model) {
    model.make_consumer("consumer");
    let pids = pids(model);
    let writer = Writer::start(model, "consumer/0");
    model.remove_relation("etcd", "easyrsa");
    model.wait_all_blocked("Missing relation to certificate authority.");
    // The authority's side must have ended too before the two can be related again.
    model.wait_all_idle();
    model.integrate("etcd", "easyrsa").settle(3);
    writer.stop(1000);
    assert_eq!(pids, self::pids(model), "leaf certificates never need a restart");
    let host_trusts = model.shell("etcd/0", "openssl verify /var/snap/etcd/common/server.crt");
    assert!(host_trusts.contains(": OK"), "{host_trusts}");
}

/// Serial number and names of each certificate in use: the server's and the shared one on each unit, then the consumers'.
pub fn in_use(model: &Model, consumers: &[&str]) -> Vec<String> {
    let show = |unit: &str, pem: &str| {
        model.shell(unit, &format!("{pem} | openssl x509 -noout -serial -subject -ext subjectAltName"))
    };
    let own = |unit: &String| {
        [show(unit, "cat /var/snap/etcd/common/server.crt"), show(unit, &shared("certificate"))]
    };
    let theirs = consumers.iter().map(|name| show(&format!("{name}/0"), "cat /var/lib/consumer/client.crt"));
    model.units("etcd").iter().flat_map(own).chain(theirs).collect()
}

/// A command that prints a part of the authority's shared client pair.
pub fn shared(part: &str) -> String {
    format!(
        "python3 -c \"import json; print(json.load(open('/var/lib/etcd-charm/gates.json'))['shared']['{part}'])\""
    )
}

/// A common name is a user in etcd, so no renewal may change it. All units still share one client pair.
pub fn assert_identities_stay(model: &Model, consumers: &[&str]) {
    model.assert_known_by_their_own(consumers);
    let shared: BTreeSet<String> = in_use(model, &[]).into_iter().skip(1).step_by(2).collect();
    assert!(shared.len() == 1 && shared.iter().all(|one| one.contains("CN = client\n")), "{shared:?}");
}

pub fn pids(model: &Model) -> Vec<String> {
    model.units("etcd").iter().map(|unit| model.server_pid(unit)).collect()
}

fn another_authority_takes_over_under_load(kind: Kind) {
    let model = Model::with_quick_retries(kind.without_waking());
    model.deploy_easyrsa();
    model.deploy_etcd_with(3, if kind.juju == "2.9" { SIGNERS_CLIENTS } else { &[] });
    model.integrate("etcd", "easyrsa").configure(SHORT_DELAY).settle(3);
    let writer = Writer::deploy(&model);
    let before = authorities(&model);
    if kind.juju == "2.9" {
        // The same name with another key, of another type.
        model.run(&["config", "easyrsa", "signer=easy-rsa"]);
        model.run(&["run", "easyrsa/0", "new-ca"]);
        changed(&model, &before);
        known_under_it(&model);
    } else {
        // From the relation to the internal CA, with hooks that are killed.
        for unit in ["etcd/0", "etcd/1", "etcd/2"] {
            model.run(&["lab", "kill-hook", unit, "--call", "12", "--step", "9", "--after"]);
        }
        let pair = model.shell("consumer/0", PAIR);
        model.configure("certificate_authority=internal");
        changed(&model, &before);
        assert_eq!(model.shell("consumer/0", PAIR), pair, "it is from the authority for clients");
    }
    writer.stop(RESTART_MS);
}

/// The consumer has its own certificate from the current authority of the servers.
fn known_under_it(model: &Model) {
    model.assert_known_by_their_own(&["consumer"]);
    let verify = "cd /var/lib/consumer && openssl verify -CAfile ca.crt -untrusted client.crt client.crt";
    assert!(model.shell("consumer/0", verify).contains(": OK"));
}

/// Succeeds only if a hook was killed in each phase.
const KILL_IN_EACH_PHASE: &str = r#"cd /var/snap/etcd/common; old=$(<server.crt)
when() { within "$1" && within kill_hook; }
when '[[ $(<ca.crt) = *BEGIN*BEGIN* ]]' && when '[[ $(<server.crt) != "$old" ]]' && when '[[ $(<ca.crt) != *BEGIN*BEGIN* ]]'"#;

/// Waits until all members use the same new authority.
pub fn changed(model: &Model, before: &str) {
    wait_until("another authority", || authorities(model) != before);
    model.settle(3);
    let now = authorities(model);
    assert_ne!(now, before);
    assert_eq!(now.lines().filter(|line| line.starts_with("-----BEGIN")).count(), 1, "the old one is gone");
    for unit in model.units("etcd") {
        assert_eq!(model.shell(&unit, CA), now, "{unit}");
        let chain =
            "cd /var/snap/etcd/common && openssl verify -CAfile ca.crt -untrusted server.crt server.crt";
        assert!(model.shell(&unit, chain).contains(": OK"), "{unit}");
    }
}

const CA: &str = "cat /var/snap/etcd/common/ca.crt";

pub fn authorities(model: &Model) -> String {
    model.shell("etcd/0", CA)
}

mod long {
    use super::*;

    /// From the internal CA to a related one that signs requests, and back. On every unit the
    /// hook is killed in each phase: when the file with both authorities is written, when the new certificate is,
    /// and when the old authority is dropped.
    #[test]
    fn another_authority_takes_over_even_if_every_phase_is_killed() {
        let model = Model::with_quick_retries(PRESENT.without_waking());
        model.deploy_etcd_with(
            3,
            &[&["--config", "certificate_authority=internal", "--config", SHORT_DELAY], SIGNERS_CLIENTS]
                .concat(),
        );
        model.deploy_charm("csr-provider", "csr-provider");
        model.deploy_consumer("consumer");
        model.settle(3);
        model.wait_active("consumer");
        let writer = Writer::start(&model, "consumer/0");
        let before = authorities(&model);
        // The other one seals the keys in the peer databag.
        let secrets = || model.exec("etcd/0", "secret-ids --format json").split(',').count();
        assert!(secrets() == 2 && model.agreed().contains("authority-certificate"));
        let mut killers: Vec<_> =
            model.units("etcd").iter().map(|unit| model.watch(unit, KILL_IN_EACH_PHASE)).collect();
        model.integrate("etcd", "csr-provider");
        model.configure("certificate_authority=relation");
        changed(&model, &before);
        for killer in &mut killers {
            assert!(killer.wait().unwrap().success(), "a phase was not killed");
        }
        known_under_it(&model);
        // Nothing remains of the authority that nobody trusts, and the next one is new.
        wait_until("the old authority to be forgotten", || {
            let agreed = model.agreed();
            !agreed.contains("authority-certificate") && !agreed.contains("certificate-etcd_")
        });
        assert_eq!(secrets(), 1);
        let related = authorities(&model);
        model.configure("certificate_authority=internal");
        changed(&model, &related);
        assert_ne!(authorities(&model), before);
        known_under_it(&model);
        writer.stop(RESTART_MS);
    }

    /// At first the authority does not know about clients: nobody waits for it. It never renews anything by itself,
    /// and its first certificates are due 15 s after it has signed them.
    #[test]
    fn each_application_gets_its_own_pair_from_an_authority_that_creates_keys() {
        let model = Model::new(PRESENT.without_waking());
        model.deploy_easyrsa();
        model.run(&["config", "easyrsa", "client_requests=false", "lifetime_s=7200", "first_age_s=4785"]);
        model.deploy_etcd_with(2, SIGNERS_CLIENTS);
        model.integrate("etcd", "easyrsa");
        model.deploy_consumer("consumer");
        model.deploy_consumer("other");
        model.settle(2);
        model.wait_all_idle();
        for name in ["consumer", "other"] {
            model.wait_active(name);
            assert_eq!(model.identity(&format!("{name}/0")), "client");
        }
        let writers = [Writer::start(&model, "consumer/0"), Writer::start(&model, "other/0")];
        let asked = |unit: &str| {
            let get = format!("relation-get -r $(relation-ids certificates) client_cert_requests {unit}");
            model.exec(unit, &get)
        };
        assert_eq!((asked("etcd/0").matches("sans").count(), asked("etcd/1").trim()), (2, ""));
        model.run(&["config", "easyrsa", "client_requests=true"]);
        model.assert_known_by_their_own(&["consumer", "other"]);
        let started = pids(&model);
        wait_until("the renewal of every certificate", || {
            model.check_all();
            in_use(&model, &["consumer", "other"]).iter().all(|one| one.contains("DNS:renewal-"))
        });
        model.run(&["config", "easyrsa", "first_age_s=0"]);
        model.wait_all_idle();
        assert_identities_stay(&model, &["consumer", "other"]);
        assert_eq!(pids(&model), started);
        let pair = |unit: &str| model.shell(unit, PAIR);
        assert_ne!(pair("consumer/0"), pair("other/0"));
        // The unit that made the request is removed: the next leader keeps valid certificates and requests
        // nothing.
        let before = (pair("consumer/0"), pair("other/0"));
        model.remove_units(&["etcd/0"], 1);
        model.assert_known_by_their_own(&["consumer", "other"]);
        assert_eq!((pair("consumer/0"), pair("other/0"), asked("etcd/1").trim()), (before.0, before.1, ""));
        // It does request one for a new application.
        model.make_consumer("late");
        model.assert_known_by_their_own(&["late"]);
        let kept = || model.agreed().lines().filter(|line| line.starts_with("consumer-")).count();
        assert_eq!((asked("etcd/1").matches("sans").count(), kept()), (1, 3));
        writers.into_iter().for_each(|writer| writer.stop(RESTART_MS));
        model.remove_relation("late", "etcd");
        model.remove_relation("other", "etcd");
        model.wait_all_idle();
        assert_eq!((asked("etcd/1").trim(), kept()), ("", 1));
        model.assert_no_hook_failed();
    }
}
