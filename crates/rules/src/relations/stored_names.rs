//! Spells out the stored names of the records about CAs and access. A missing key reads as its default, so a renamed
//! field would compile, and would lose its value at the next refresh.

use etcd_charm_ports::juju::Databag;
use serde_json::{Value, json};

use super::access::AccessList;
use super::authority::ServerCaRecord;
use super::etcd_client::{access_requests, publish};
use crate::world::PortTrustRecord;

fn bag<const N: usize>(pairs: [(&str, &str); N]) -> Databag {
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn assert_unchanged<T: serde::Serialize + serde::de::DeserializeOwned>(stored: Value) {
    let read: T = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(serde_json::to_value(read).unwrap(), stored);
}

#[test]
fn every_stored_key_and_variant_is_read_and_written_under_its_name() {
    let pair = json!({"certificate": "c", "key": "k"});
    let generation = json!({"members": pair, "clients": pair});
    let grant = |holder: &str| {
        json!({
            "holder": holder, "name": "n", "owner": "o", "certificate": "c", "key": "k", "serials": ["1"], "prefix": "/p",
            "is-allowed": true, "answer": {"secrets": ["a", "b"], "digest": "d"}, "confined": ["c1", ["/p"]],
            "told-s": 1, "longest": {"g": "c"}, "issued-s": 2,
        })
    };
    let holders = ["db", "proxy", "prometheus", "etcd-client", "person", "shared", "unit"];
    let grants = Value::from_iter(holders.map(|holder| (holder, grant(holder))));
    assert_unchanged::<AccessList>(json!({
        "authorities": generation, "is-in-use": true, "has-own-clients": true, "is-closing": true, "is-migrating": true,
        "grants": grants, "revoked": ["1"], "withdrawn": ["2"], "former-clients": ["f"], "epoch": 3, "revocation-epoch": 2,
        "changed-s": {"r": [1]}, "retired": {"generations": ["g"], "internal-ca": "c", "server-keys": ["k"]},
    }));

    let own = json!({"own": {"generation": "g", "members": "m", "clients": "c"}});
    let trust = json!(["signer-of-members", "signer-of-clients", own, {"single": "c"}]);
    assert_unchanged::<PortTrustRecord>(json!({
        "trust": trust, "revoked": ["1"], "withdrawn": ["2"], "epoch": 3, "restarted-epoch": 2, "reset-epoch": 1,
        "shared": pair, "draft": {"authorities": generation, "signers": trust},
    }));

    let application = bag([
        ("authority-certificate", "a"),
        ("client-certificate", "c"),
        ("client-key", "k"),
        ("certificate-etcd_0", "i"),
        ("consumer-db-7", r#"{"certificate":"c","key":"k"}"#),
    ]);
    let written = ServerCaRecord::read(&application).write(&Databag::new());
    assert_eq!(
        Databag::from_iter(written.into_iter().map(|(key, value)| (key, value.unwrap()))),
        application
    );

    let requests = r#"[{"request-id": "i", "salt": "s", "resource": "/p", "secret-mtls": "m"}]"#;
    let [request] = &access_requests(&bag([("version", "v1"), ("requests", requests)])).unwrap()[..] else {
        panic!()
    };
    let read = (request.request_id.as_deref(), request.resource.as_str(), request.secret_mtls.as_deref());
    assert_eq!(read, (Some("i"), "/p", Some("m")));
    let granted = [(request.clone(), ["user".to_owned(), "tls".to_owned()])];
    let answer = publish(&bag([("version", "v1")]), &granted, &[], &"3.5.0".parse().unwrap());
    assert!(answer["requests"].as_ref().unwrap().contains(r#""salt":"s""#), "{answer:?}");
}
