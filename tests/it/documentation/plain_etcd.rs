//! The etcd that the reader of "Migrate an existing etcd cluster" starts with, and Kubernetes on top of it.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use super::read_in_turn;
use crate::pages;
use crate::sim::{DATA, Model, given_in, wait_until};

pub const PAGE: &str = "docs/how-to/migrate-an-existing-cluster.md";
/// Its charm is not related to anything, and only provides a machine.
const UNIT: &str = "consumer/0";
const URL: &str = "https://127.0.0.1:2379";
/// Shell, in the consumer's directory. One self-signed certificate serves as the CA, the server's and the client's.
const ETCDCTL: &str =
    "./etcdctl --endpoints $(cat endpoints) --cacert ca.crt --cert client.crt --key client.key";

/// Starts etcd, and puts an `etcdctl` into `bin` that runs on that machine.
pub fn start(model: &Model, bin: &Path) {
    model.deploy_charm("consumer", "consumer");
    model.wait_all_idle();
    model.shell(UNIT, &format!("mkdir -p {DATA}"));
    for program in ["etcd", "etcdctl"] {
        let path = given_in("ETCD_BINARIES", "3.5").join(program);
        model.run(&["scp", &path.display().to_string(), &format!("{UNIT}:{DATA}/")]);
    }
    let start = format!(
        "cd {DATA} && echo {URL} > endpoints &&
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=old \
            -addext subjectAltName=IP:127.0.0.1 -keyout client.key -out client.crt && cp client.crt ca.crt &&
        setsid -f sh -c 'echo $$ > etcd.pid && exec ./etcd --listen-client-urls {URL} --advertise-client-urls {URL} \
            --cert-file client.crt --key-file client.key --trusted-ca-file ca.crt --max-request-bytes 4000000' > etcd.log 2>&1"
    );
    model.shell(UNIT, &start);
    let put = format!("cd {DATA} && {ETCDCTL} put /shop/mode open");
    wait_until("the old etcd to serve", || model.attempt(&["ssh", UNIT, &put]).status.success());
    let etcdctl = bin.join("etcdctl");
    let script = format!(
        r#"#!/bin/sh -e
        case $1 in
            --endpoints=*192.0.2.*) echo "the example addresses were not replaced"; exit 1 ;;
            --endpoints=*)
                for file in ca.crt client.crt client.key; do juju scp $file {UNIT}:/root/; done
                juju ssh {UNIT} "cd /root && {DATA}/etcdctl $*" ;;
            *) juju ssh {UNIT} 'cd {DATA} && {ETCDCTL} '"$*" ;;
        esac
        [ "$1" != snapshot ] || juju scp {UNIT}:{DATA}/$3 .
        "#
    );
    fs::write(&etcdctl, script).unwrap();
    fs::set_permissions(&etcdctl, fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn a_migration_after_a_rehearsal_has_all_the_data() {
    let mut reader = read_in_turn(&[PAGE], |_| ());
    reader.model.etcdctl("etcd/0", "put /rehearsal only");
    let writes = format!(
        "cd {DATA} && for key in large shrunk deleted; do head -c 1800000 /dev/zero | {ETCDCTL} put /shop/$key; done &&
        {ETCDCTL} put /shop/shrunk small && {ETCDCTL} del /shop/deleted"
    );
    reader.model.shell(UNIT, &writes);

    let mut page = pages::all().into_iter().find(|page| page.path == PAGE).unwrap();
    let downtime = page.steps.iter().position(|step| step.command.contains("endpoint status")).unwrap();
    page.steps.drain(..downtime);
    reader.printed.clear();
    reader.read(&page);
    assert_eq!(reader.mismatches, [""; 0]);

    let noted = reader.printed[0].split_whitespace().last().unwrap();
    let check = reader.printed.iter().find(|output| output.contains("hash-checked")).unwrap();
    let check = Vec::from_iter(check.split_whitespace()).join(" ");
    assert!(check.contains(&format!(" revision: \"{noted}\"")), "{noted}: {check}");
    assert!(check.contains("bytes: /shop/large; add max-request-bytes=2MiB"), "{check}");
    let model = &reader.model;
    model.settle(3);
    let everything = "get --prefix / | sha256sum";
    let expected = model.shell(UNIT, &format!("cd {DATA} && {ETCDCTL} {everything}"));
    for unit in model.units("etcd") {
        assert_eq!(model.etcdctl(&unit, everything), expected, "{unit}");
    }
    model.assert_no_hook_failed();
}

#[cfg(target_arch = "x86_64")]
mod long {
    use serde_json::{Value, json};

    use super::*;
    use crate::sim::kubernetes::{CURL, SERVER, install_api_server, start_api_server};

    fn curl(model: &Model, arguments: &str) -> String {
        model.shell(UNIT, &format!("cd {DATA}/kubernetes && {CURL} {arguments} || true"))
    }

    fn with_api_server(model: &Model, work: impl FnOnce()) {
        let mut server = start_api_server(model);
        wait_until("a ready API server", || curl(model, &format!("{SERVER}/readyz")) == "ok");
        wait_until("the default namespace", || {
            curl(model, &format!("{SERVER}/api/v1/namespaces/default")).contains("Active")
        });
        work();
        model.shell(UNIT, "kill -9 $(pgrep -x kube-apiserver)");
        server.wait().unwrap();
    }

    fn create(model: &Model, name: &str) {
        let object = json!({ "metadata": { "name": name }, "data": { "password": "c2VjcmV0" } });
        for kind in ["secrets", "configmaps"] {
            let response =
                curl(model, &format!("--json '{object}' {SERVER}/api/v1/namespaces/default/{kind}"));
            assert!(response.contains("c2VjcmV0"), "{response}");
        }
    }

    fn objects(model: &Model) -> Vec<Value> {
        let list = |path: &str| {
            let list: Value = serde_json::from_str(&curl(model, &format!("{SERVER}/{path}"))).unwrap();
            list["items"].as_array().unwrap_or_else(|| panic!("{list}")).clone()
        };
        [
            "api/v1/secrets",
            "api/v1/namespaces/default/configmaps",
            "apis/rbac.authorization.k8s.io/v1/clusterroles",
        ]
        .map(list)
        .concat()
    }

    #[test]
    fn kubernetes_serves_the_same_objects_after_the_migration() {
        let mut before = Vec::new();
        let reader = read_in_turn(&[PAGE], |model| {
            install_api_server(model, "");
            with_api_server(model, || {
                create(model, "before");
                before = objects(model);
            });
        });
        let model = &reader.model;
        let mut printed = reader.printed.iter().flat_map(|output| output.lines());
        let endpoints = printed.find_map(|line| line.strip_prefix("endpoints: ")).unwrap();
        assert_eq!(endpoints.split(',').count(), 3);
        model.shell(UNIT, &format!("cd {DATA} && kill -9 $(cat etcd.pid) && echo {endpoints} > endpoints"));
        for file in ["ca.crt", "client.crt", "client.key"] {
            model.run(&[
                "scp",
                &reader.home.path().join(file).display().to_string(),
                &format!("{UNIT}:{DATA}/"),
            ]);
        }
        with_api_server(model, || {
            assert_eq!(objects(model), before);
            create(model, "after");
        });
        for unit in model.units("etcd") {
            let secrets = model.etcdctl(&unit, "get --prefix /registry/secrets/default/");
            assert_eq!(secrets.matches("k8s:enc:aesgcm:").count(), 2, "{unit}");
        }
        model.assert_one_cluster();
    }
}
