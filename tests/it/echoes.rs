//! Text from operators and other charms that comes back in statuses and messages must never be rejected by
//! Juju.

use crate::sim::{Model, Writer};

/// Takes one healthy unit that is related to easyrsa.
pub fn a_value_of_any_size_and_form_is_shown_in_one_short_line(model: &Model) {
    let writer = Writer::deploy(model);
    // Together with the words around it, longer than a program's argument can be.
    let value = format!("3.5\n{}", "9".repeat(131_000));
    model.configure(&format!("channel={value}"));
    model.wait_all_blocked("channel: ");
    let told = model.shown("etcd/0");
    assert!(told.contains("9999…") && !told.contains('\n') && told.len() < 1100, "{told}");
    model.reset("channel").settle(1);

    // The parser's error repeats the answer.
    let id = "$(relation-ids client)";
    let say = format!(
        "python3 -c 'import json; print(json.dumps({{\"certificates\": json.dumps(\"x\\n\" * 70000)}}))' | \
         relation-set -r {id} --app --file -"
    );
    model.exec("easyrsa/0", &say);
    model.wait_all_blocked("Certificate from easyrsa cannot be used");
    let told = model.shown("etcd/0");
    assert!(!told.contains('\n') && told.len() < 1100, "{told}");
    model.exec("easyrsa/0", &format!("relation-set -r {id} --app certificates="));
    model.settle(1);
    writer.pause().verify();
}
