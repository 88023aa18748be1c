//! `rotate-ca` on three units, judged with saved copies of every key, a writing consumer and a named client.

mod named_client;

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use serde_json::Value;

use self::named_client::NamedClient;
use crate::sim::{Kind, Model, RESTART_MS, Writer};
use crate::{OLD_ETCD, on_kinds};

on_kinds!(saved_keys_are_useless_after_rotate_ca: NEWEST; ALL);

const COMMON: &str = "/var/snap/etcd/common";
/// The directory on the leader with the saved keys.
const SAVED: &str = "/root/saved";

fn saved_keys_are_useless_after_rotate_ca(kind: Kind) {
    let model = Model::new(kind.without_waking());
    model.deploy_etcd_with(3, &["--config", "certificate_authority=internal"]);
    model.settle(3);
    let writer = Writer::deploy(&model);
    let alice = NamedClient::start(&model, &addresses(&model));
    let leader = &model.leader();
    save_keys(&model, leader);
    save_internal_ca(&model, leader);
    assert!(consumer_trusts_saved_server_ca(&model, leader));

    rotate(&model, &alice, "member CA, client CA, internal server CA");
    if kind.juju != "2.9" {
        assert_eq!(ca_secret_revisions(&model), [2], "Juju keeps no retired key");
    }
    assert_eq!(admitted(&model, leader), BTreeSet::new());
    assert!(!consumer_trusts_saved_server_ca(&model, leader));
    assert!(!alice.trusts(&model.shell(leader, &format!("cat {SAVED}/servers.crt"))));
    alice.assert_never_refused();
    writer.stop(RESTART_MS);
    model.assert_no_hook_failed();
}

/// The revisions that Juju has of the secret with the internal CA's key.
fn ca_secret_revisions(model: &Model) -> Vec<u64> {
    let json = |words: &[&str]| -> Value { serde_json::from_str(&model.run(words)).unwrap() };
    let secrets = json(&["secrets", "--format=json"]);
    let mut secrets = secrets.as_object().unwrap().iter();
    let (id, _) = secrets.find(|(_, secret)| secret["label"] == "certificate-authority").unwrap();
    let shown = json(&["show-secret", id, "--revisions", "--format=json"]);
    shown[id]["revisions"].as_array().unwrap().iter().map(|it| it["revision"].as_u64().unwrap()).collect()
}

/// Returns as soon as all units are active and idle, after the guide's last step.
fn rotate(model: &Model, alice: &NamedClient<'_>, replaced: &str) {
    let leader = &model.leader();
    let accepted = admitted(model, leader);
    for stolen in ["alice:2379", "root:2379", "clients:2379", "members:2379", "members:2380"] {
        assert!(accepted.contains(stolen), "{stolen} is not in {accepted:?}");
    }
    model.run_action(leader, &["package-client-credentials", "name=bob"]);
    model.configure("ca_change_delay=1h").settle(3);
    let old_keys = key_digests(model, "server.key client.key peer.pem");

    let preview = model.run_action(leader, &["rotate-ca"]);
    let result = |key: &str| preview[key].as_str().unwrap().trim();
    assert_eq!(result("replaces"), replaced);
    assert!(result("restarts").starts_with("etcd/0, etcd/1, etcd/2 "), "{preview}");
    assert!(result("need-new-credentials").starts_with("alice, bob, "), "{preview}");
    assert!(result("time-for-clients").starts_with("1h "), "{preview}");
    model.paste(result("next").split_once("to start: ").unwrap().1);
    let refusal = model.failing_action(leader, &["rotate-ca", "confirm=true"]);
    assert!(refusal.starts_with("nothing was started: a CA rotation is already in progress"), "{refusal}");
    alice.follow_the_guide("Changing the CA: CA rotation, step 2 of 3: clients have until ");

    assert!(key_digests(model, "server.key client.key peer.pem").is_disjoint(&old_keys));
    let clients = model.run_action(leader, &["list-clients"])["output"].to_string();
    assert!(clients.contains("alice") && !clients.contains("bob"), "{clients}");
    let log = model.run(&["debug-log", "--replay", "--level", "INFO"]);
    assert_eq!(log.matches("The CA rotation has finished").count(), 1);
}

/// The members' addresses, separated by spaces.
fn addresses(model: &Model) -> String {
    let status = model.status();
    let units = status["applications"]["etcd"]["units"].as_object().unwrap();
    Vec::from_iter(units.values().map(|unit| unit["public-address"].as_str().unwrap())).join(" ")
}

fn application_data(model: &Model, unit: &str, key: &str) -> String {
    model.exec(unit, &format!("relation-get -r $(relation-ids cluster) --app {key} etcd"))
}

/// The access list, as root on a unit can read it.
fn access_list(model: &Model, unit: &str) -> Value {
    let stored = application_data(model, unit, "access");
    let Some(sealed) = stored.trim().strip_prefix("sealed:") else {
        return serde_json::from_str(&stored).unwrap();
    };
    let key = STANDARD.decode(model.shell(unit, "cat /var/lib/etcd-charm/sealing-key").trim()).unwrap();
    let key = LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &key).unwrap());
    let mut bytes = STANDARD.decode(sealed).unwrap();
    let (nonce, encrypted) = bytes.split_at_mut(NONCE_LEN);
    let nonce = Nonce::try_assume_unique_for_key(nonce).unwrap();
    serde_json::from_slice(key.open_in_place(nonce, Aad::from("access"), encrypted).unwrap()).unwrap()
}

/// Pairs every private key in the files `found.*` with each of its certificates there, as `NAME.NUMBER.pem`. The name is
/// the certificate's common name.
const PAIR_KEYS: &str = r#"
import glob, re, subprocess
text = re.sub(r"\\+n", "\n", "".join(open(name, errors="ignore").read() for name in glob.glob("found.*")))
def blocks(kind):
    return set(re.findall(rf"-----BEGIN {kind}-----[^-]+-----END {kind}-----", text))
def openssl(words, pem):
    return subprocess.run(["openssl", *words.split()], input=pem, text=True, capture_output=True, check=True).stdout
keys = {openssl("pkey -pubout", key): key for key in blocks("[A-Z ]*PRIVATE KEY")}
for number, certificate in enumerate(blocks("CERTIFICATE")):
    about = openssl("x509 -noout -subject -pubkey", certificate)
    name = re.search(r"CN ?= ?([\w-]+)", about)[1]
    for key in (key for public, key in keys.items() if public in about):
        open(f"{name}.{number}.pem", "w").write(f"{certificate}\n{key}\n")
"#;

/// Saves every key pair that root can find on this unit: in files, in the last credentials, and in relation data. With
/// the member CA and the client CA, the thief also signs certificates of their own.
fn save_keys(model: &Model, unit: &str) {
    let access = access_list(model, unit);
    let collect = format!(
        "set -e; mkdir {SAVED}; cd {SAVED}
        grep -rlIZ -e -----BEGIN {COMMON} /var/lib/etcd-charm | xargs -0 cat >found.files
        tar xzOf /home/ubuntu/etcd_credentials.tar.gz >found.credentials
        for id in $(relation-ids certificates) $(relation-ids db); do
            for who in $JUJU_UNIT_NAME $(relation-list -r $id); do relation-get --format=json -r $id - $who; done
        done >found.relations"
    );
    model.exec(unit, &collect);
    model.shell(unit, &format!("cd {SAVED}; echo '{access}' >found.access; python3 -c '{PAIR_KEYS}'"));
    for name in ["members", "clients"] {
        let [certificate, key] =
            ["certificate", "key"].map(|part| access["authorities"][name][part].as_str().unwrap());
        forge(model, unit, name, &format!("{certificate}\n{key}"));
    }
}

fn save_internal_ca(model: &Model, unit: &str) {
    // The internal CA's key is in the databag on Juju 2.9, and in a secret on later versions.
    let mut key = application_data(model, unit, "authority-key");
    if !key.contains("PRIVATE KEY") {
        let secret = model.exec(unit, "secret-get --label certificate-authority --peek --format=json");
        key = serde_json::from_str::<Value>(&secret).unwrap()["key"].as_str().unwrap().to_owned();
    }
    let certificate = application_data(model, unit, "authority-certificate");
    forge(model, unit, "servers", &format!("{certificate}\n{key}"));
}

/// Signs a certificate for this unit's address with a saved CA, and saves it as `NAME.crt`, and with its key as
/// `NAME.pem`.
fn forge(model: &Model, unit: &str, name: &str, ca_with_key: &str) {
    let status = model.status();
    let address = status["applications"]["etcd"]["units"][unit]["public-address"].as_str().unwrap();
    let script = format!(
        "set -e; cd {SAVED}; echo '{ca_with_key}' >ca; echo subjectAltName=IP:{address} >names
        openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=root -keyout {name}.pem -out csr
        openssl x509 -req -in csr -CA ca -set_serial 7 -extfile names | tee {name}.crt >>{name}.pem"
    );
    model.shell(unit, &script);
}

/// The names of the saved pairs that some member accepts, each with the port, such as `alice:2379`.
fn admitted(model: &Model, unit: &str) -> BTreeSet<String> {
    let script = format!(
        "cd {SAVED}; for member in {}; do for pair in *.pem; do for port in 2379 2380; do
            if curl -fsk --http1.1 --noproxy '*' -m 30 -o response --cert $pair https://$member:$port/version
            then echo ${{pair%%.*}}:$port; fi
        done; done; done",
        addresses(model)
    );
    model.shell(unit, &script).lines().map(str::to_owned).collect()
}

fn consumer_trusts_saved_server_ca(model: &Model, unit: &str) -> bool {
    let verify = format!(
        "relation-get -r $(relation-ids db) client_ca {unit} >{SAVED}/published
        openssl verify -CAfile {SAVED}/published {SAVED}/servers.crt 2>&1 || true"
    );
    model.exec(unit, &verify).contains("servers.crt: OK")
}

/// The digests of the private keys in these files, on all units.
fn key_digests(model: &Model, files: &str) -> BTreeSet<String> {
    let script = format!("cd {COMMON}; for file in {files}; do openssl pkey -in $file | sha256sum; done");
    let all: String = model.units("etcd").iter().map(|unit| model.shell(unit, &script)).collect();
    all.lines().map(str::to_owned).collect()
}

mod long {
    use super::*;

    /// The client port of etcd 3.4 trusts the server's own certificate, and easyrsa keeps the keys that it has created.
    #[test]
    fn saved_keys_from_easyrsa_stay_useless_after_rotate_ca_on_etcd_3_4() {
        let model = Model::with_cluster(OLD_ETCD.without_waking(), 3);
        let alice = NamedClient::start(&model, &addresses(&model));
        let leader = &model.leader();
        save_keys(&model, leader);
        assert!(admitted(&model, leader).contains("etcd-0:2379"));

        rotate(&model, &alice, "member CA, client CA, server keys");
        assert_eq!(admitted(&model, leader), BTreeSet::new());
        let rotated = key_digests(&model, "server.key");
        for authority in ["internal", "relation"] {
            model.run(&[
                "config",
                "etcd",
                "ca_change_delay=1h",
                &format!("certificate_authority={authority}"),
            ]);
            alice.follow_the_guide("Changing the CA: step 1 of 3: clients have until ");
        }
        assert_eq!(admitted(&model, leader), BTreeSet::new());
        assert!(key_digests(&model, "server.key").is_disjoint(&rotated), "easyrsa has sent a key again");
        alice.assert_never_refused();
        model.assert_no_hook_failed();
    }
}
