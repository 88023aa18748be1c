//! Tries everybody's credentials against everything, from the machine of `etcd/0`.

use crate::sim::{DATA, Model, wait_until};

pub const COMMON: &str = "/var/snap/etcd/common";
/// Each holder has a directory there.
const PAIRS: &str = "/root/pairs";
const SECURITY: &str = include_str!("../../../SECURITY.md");

/// The row's title, the holder's directory, and the key that it tries.
const ROWS: [(&str, &str, &str); 18] = [
    ("no certificate", "none", "/registry/key"),
    ("a certificate from an unrelated CA", "foreign", "/registry/key"),
    ("a third party's certificate from the server CA", "signed", "/registry/key"),
    ("a consumer on `db`", "consumer", "/registry/key"),
    ("a restricted consumer, within its prefix", "confined", "/confined/key"),
    ("a restricted consumer, outside its prefix", "confined", "/registry/key"),
    ("a consumer whose relation was removed", "removed", "/registry/key"),
    ("a consumer on `etcd-client`, within its prefix", "shop", "/shop/key"),
    ("a consumer on `etcd-client`, outside its prefix", "shop", "/registry/key"),
    ("a consumer on `proxy`", "proxy", "/registry/key"),
    ("a related Prometheus", "prometheus", "/registry/key"),
    ("a person", "person", "/registry/key"),
    ("a password login, without the password", "anonymous", "/theirs/key"),
    ("a password login, with the password, within its role", "login", "/theirs/key"),
    ("a password login, with the password, outside its role", "login", "/registry/key"),
    ("a revoked password login, with the password", "revoked-login", "/theirs/key"),
    ("a revoked person", "revoked", "/registry/key"),
    ("a removed unit", "unit", "/registry/key"),
];

/// A shell line that runs etcdctl with this holder's pair.
pub fn etcdctl(holder: &str, words: &str) -> String {
    let pair = if holder == "none" { "" } else { "--cert client.crt --key client.key" };
    let endpoints = if words.contains("--endpoints") { "" } else { "--endpoints https://127.0.0.1:2379" };
    let user = if holder.ends_with("login") { "--user theirs:secret" } else { "" };
    let program = "timeout 6 /snap/etcd/current/bin/etcdctl";
    format!("cd {PAIRS}/{holder} && {program} {endpoints} --cacert {COMMON}/ca.crt {pair} {user} {words}")
}

/// Copies the pair in a unit's directory.
pub fn carry(model: &Model, unit: &str, directory: &str, holder: &str) {
    let packed = model
        .shell(unit, &format!("cd {directory} && tar c client.??? $(ls peer.pem 2>/dev/null) | base64 -w0"));
    model.shell(
        "etcd/0",
        &format!("mkdir -p {PAIRS}/{holder} && echo {packed} | base64 -d | tar x -C {PAIRS}/{holder}"),
    );
}

/// Gives a person a pair.
pub fn pack(model: &Model, name: &str) {
    pack_with(model, name, &[]);
}

fn pack_with(model: &Model, name: &str, parameters: &[&str]) {
    let leader = model.leader();
    let named = format!("name={name}");
    model.run_action(&leader, &[&["package-client-credentials", &named, "days=2"], parameters].concat());
    model.shell(
        &leader,
        "mkdir -p /tmp/packed && tar xzf /home/ubuntu/etcd_credentials.tar.gz -C /tmp/packed",
    );
    carry(model, &leader, "/tmp/packed", name);
}

/// Collects the pairs. Those that will end get in at first.
pub fn gather(model: &Model) {
    for name in ["consumer", "confined", "removed", "proxy"] {
        carry(model, &format!("{name}/0"), DATA, name);
    }
    let copy =
        "cd /var/lib/prometheus/etcd-*/ && cp client_cert /tmp/client.crt && cp client_key /tmp/client.key";
    model.shell("prometheus/0", copy);
    carry(model, "prometheus/0", "/tmp", "prometheus");
    ["person", "revoked"].into_iter().for_each(|name| pack(model, name));
    for name in ["anonymous", "login", "revoked-login"] {
        pack_with(model, name, &["password-login=true"]);
    }
    carry(model, "etcd/1", COMMON, "unit");
    let others = format!(
        "set -e; cd {PAIRS}; mkdir none foreign signed
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=root \
            -keyout foreign/client.key -out foreign/client.crt 2>/dev/null
        for part in cert key; do
            relation-get -r $(relation-ids certificates) client.$part easyrsa/0 > signed/client.${{part/cert/crt}}
        done
        openssl verify -CAfile {COMMON}/ca.crt -untrusted signed/client.crt signed/client.crt"
    );
    model.exec("etcd/0", &others);
    for holder in ["removed", "revoked", "revoked-login", "unit"] {
        model.shell("etcd/0", &etcdctl(holder, "put /registry/key value"));
    }
    model.shell("etcd/0", &format!("cd {PAIRS}/unit && {PEER_PORT} --cert peer.pem"));
}

const PEER_PORT: &str = "curl -fsk --http1.1 --noproxy '*' --max-time 6 https://127.0.0.1:2380/members";

/// One line of the table, with a number for sorting.
fn row(at: usize, (_, holder, key): (&str, &str, &str), revision: &str) -> String {
    let pair = match holder {
        "none" => "",
        "unit" => "--cert peer.pem",
        _ => "--cert client.crt --key client.key",
    };
    let tries = [
        etcdctl(holder, &format!("get {key}")),
        etcdctl(holder, &format!("put {key} value")),
        etcdctl(holder, &format!("watch {key} --rev {revision} | grep -q value")),
        etcdctl(holder, &format!("snapshot save /tmp/snapshot-{at}")),
        format!("cd {PAIRS}/{holder} && {PEER_PORT} {pair}"),
    ];
    let cell = |(column, line): (usize, &String)| {
        format!("( ({line}) >/dev/null 2>&1 && echo {at} {column} yes || echo {at} {column} no) &\n")
    };
    tries.iter().enumerate().map(cell).collect()
}

/// Fails the test unless SECURITY.md has the table that the cluster makes. A refusal takes as long as a client is
/// patient, so several rows are tried at once; a busy machine may turn a yes into a no, but never the reverse.
/// Without `has_requests`, the cluster has no consumers on `etcd-client`.
pub fn compare(model: &Model, has_requests: bool) {
    let put = |key: &str| {
        model.etcdctl("etcd/0", &format!("put {key} value -w fields | awk '/Revision/ {{print $3}}'"))
    };
    let revision =
        ["/registry/key", "/confined/key", "/shop/key", "/theirs/key"].map(put)[0].trim().to_owned();
    let mut cells = [["no"; 5]; ROWS.len()];
    let line = |at: usize, cells: &[&str; 5]| format!("| {} | {} |\n", ROWS[at].0, cells.join(" | "));
    let mut open: Vec<usize> = (0..ROWS.len()).filter(|at| has_requests || ROWS[*at].1 != "shop").collect();
    wait_until("the table of SECURITY.md", || {
        for some in open.chunks(5) {
            let script: String = some.iter().map(|at| row(*at, ROWS[*at], &revision)).collect();
            for said in
                model.shell("etcd/0", &format!("{script}wait")).lines().filter(|line| line.ends_with("yes"))
            {
                let place: Vec<usize> = said.split(' ').filter_map(|word| word.parse().ok()).collect();
                cells[place[0]][place[1]] = "yes";
            }
        }
        open.retain(|at| !SECURITY.contains(&line(*at, &cells[*at])));
        eprintln!("differing: {:?}", open.iter().map(|at| line(*at, &cells[*at])).collect::<Vec<_>>());
        open.is_empty()
    });
    the_gateway_needs_the_password(model);
}

fn the_gateway_needs_the_password(model: &Model) {
    let post = |call: &str, header: &str, body: &str| {
        let curl =
            format!("curl -sS --noproxy '*' --cacert {COMMON}/ca.crt --cert client.crt --key client.key");
        model.shell(
            "etcd/0",
            &format!("cd {PAIRS}/login && {curl} -H '{header}' -d '{body}' https://127.0.0.1:2379/v3/{call}"),
        )
    };
    let login = post("auth/authenticate", "Accept: */*", r#"{"name": "theirs", "password": "secret"}"#);
    let token: serde_json::Value = serde_json::from_str(&login).expect(&login);
    let authorization = format!("Authorization: {}", token["token"].as_str().expect(&login));
    // The key is /theirs/key. Without an Accept header, etcd goes by the certificate of the gateway itself.
    for (header, expected) in
        [(&*authorization, "kvs"), ("Accept: */*", "user name is empty"), ("Accept:", "permission denied")]
    {
        let response = post("kv/range", header, r#"{"key": "L3RoZWlycy9rZXk="}"#);
        assert!(response.contains(expected), "{header}: {response}");
    }
}
