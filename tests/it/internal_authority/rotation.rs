//! `rotate-ca` on three units with a writing client, judged with saved copies of the CAs' keys.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use serde_json::Value;

use super::COMMON;
use crate::sim::{Model, RESTART_MS, Writer, wait_until};

/// The directory on the leader with the saved keys.
const SAVED: &str = "/root/saved";

pub fn stolen_keys_are_useless_after_rotate_ca(model: &Model) {
    let leader = &model.leader();
    model.run_action(leader, &["package-client-credentials", "name=alice"]);
    model.configure("ca_change_delay=1h").settle(3);
    save_cas(model, leader);
    assert_eq!(admitted(model, leader), "members:2379 members:2380 clients:2379 alice:2379 ".repeat(3));
    assert!(consumer_trusts_saved_server_ca(model, leader));
    let old_keys = key_digests(model);
    let writer = Writer::start(model, "consumer/0");

    let preview = model.run_action(leader, &["rotate-ca"]);
    let result = |key: &str| preview[key].as_str().unwrap().trim();
    assert_eq!(result("replaces"), "member CA, client CA, internal server CA");
    assert!(result("restarts").starts_with("etcd/1, etcd/2, etcd/3 "), "{preview}");
    assert_eq!(result("get-new-certificates"), "consumer");
    assert!(result("need-new-credentials").starts_with("alice, "), "{preview}");
    model.paste(result("next").split_once("to start: ").unwrap().1);
    model.wait(&["etcd", "--message", "clients have until", "--idle"]);
    let refusal = model.failing_action(leader, &["rotate-ca", "confirm=true"]);
    assert!(refusal.starts_with("nothing was started: a CA rotation is already in progress"), "{refusal}");
    model.wait_all_idle();
    model.configure("ca_change_delay=0");
    wait_until("the rotation to end", || {
        model.check_all().wait_all_idle();
        model.units("etcd").iter().all(|unit| model.shown(unit) == "active Healthy with 3 known peers")
    });

    writer.assert_working();
    writer.stop(RESTART_MS);
    assert_eq!(admitted(model, leader), "");
    assert!(!consumer_trusts_saved_server_ca(model, leader));
    for key in key_digests(model).lines() {
        assert!(!old_keys.contains(key), "{key} was not replaced");
    }
    assert!(!model.run_action(leader, &["list-clients"])["output"].to_string().contains("alice"));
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

/// Saves the three CAs with their keys, and the credentials that were generated last.
fn save_cas(model: &Model, unit: &str) {
    let unpack = "tar xzOf /home/ubuntu/etcd_credentials.tar.gz --wildcards '*client.crt' '*client.key'";
    model.shell(unit, &format!("mkdir {SAVED} && {unpack} >{SAVED}/alice.pem"));
    let save = |name: &str, pem: &str| model.shell(unit, &format!("echo '{pem}' >>{SAVED}/{name}.ca"));
    let access = access_list(model, unit);
    for name in ["members", "clients"] {
        for part in ["certificate", "key"] {
            save(name, access["authorities"][name][part].as_str().unwrap());
        }
    }
    save("servers", &application_data(model, unit, "authority-certificate"));
    // The internal CA's key is in the databag on Juju 2.9, and in a secret on later versions.
    let mut key = application_data(model, unit, "authority-key");
    if !key.contains("PRIVATE KEY") {
        let secret = model.exec(unit, "secret-get --label certificate-authority --peek --format=json");
        key = serde_json::from_str::<Value>(&secret).unwrap()["key"].as_str().unwrap().to_owned();
    }
    save("servers", &key);
}

/// Signs a new certificate with each saved CA, and lists the ports of all members that accept one of those or Alice's.
fn admitted(model: &Model, unit: &str) -> String {
    let status = model.status();
    let units = &status["applications"]["etcd"]["units"];
    let address = |unit: &str| units[unit]["public-address"].as_str().unwrap();
    let members = Vec::from_iter(model.units("etcd").iter().map(|member| address(member))).join(" ");
    let script = format!(
        "set -e; cd {SAVED}; echo subjectAltName=IP:{} >names
        for name in members clients servers; do
            openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=root -keyout $name.pem -out csr
            openssl x509 -req -in csr -CA $name.ca -set_serial 7 -extfile names >>$name.pem
        done
        for member in {members}; do for name in members clients servers alice; do for port in 2379 2380; do
            if curl -fsk --http1.1 --noproxy '*' -m 30 -o response --cert $name.pem https://$member:$port/version
            then printf '%s ' $name:$port; fi
        done; done; done",
        address(unit)
    );
    model.shell(unit, &script)
}

fn consumer_trusts_saved_server_ca(model: &Model, unit: &str) -> bool {
    let verify = format!(
        "relation-get -r $(relation-ids db) client_ca {unit} >{SAVED}/published
        openssl verify -CAfile {SAVED}/published {SAVED}/servers.pem 2>&1 || true"
    );
    model.exec(unit, &verify).contains("servers.pem: OK")
}

/// One line for each private key that a unit has or hands out.
fn key_digests(model: &Model) -> String {
    let script = format!(
        "set -e; cd {COMMON}
        for file in server.key client.key peer.pem; do echo $file $(openssl pkey -in $file | sha256sum); done
        relation-get -r $(relation-ids db) client_key $JUJU_UNIT_NAME | sha256sum"
    );
    model.units("etcd").iter().map(|unit| model.exec(unit, &script)).collect()
}
