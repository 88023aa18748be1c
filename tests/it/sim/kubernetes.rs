//! Kubernetes' API server on a consumer's machine, with only what `db` hands out. It reads that once, and is
//! restarted only by [`Kubernetes::follow_relation`].
//!
//! One writer creates ConfigMaps through it all the time. An API server need not ask every member, so each
//! member also has a writer of its own (`kubernetes/clients.py`).

mod controllers;
mod judge;
mod watch;

use std::collections::BTreeMap;
use std::process::Child;
use std::time::{Duration, Instant};

use super::consumer::DATA;
use super::driver::Model;
use super::given;
use super::ledger::Writes;
use super::wait::wait_until;
pub use controllers::{CURL, Controllers, SERVER};
use judge::{Keys, Span, Write};

const UNIT: &str = "consumer/0";
const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/it/sim/kubernetes/clients.py");
/// Shell, in the consumer's directory.
const PREPARE: &str = r#"mkdir kubernetes && touch kubernetes/acknowledged &&
openssl genrsa -out kubernetes/accounts.key 2048 &&
echo "$(openssl rand -hex 16),admin,admin,system:masters" > kubernetes/tokens.csv &&
echo "{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration, resources: [{resources: [secrets],
    providers: [{aesgcm: {keys: [{name: one, secret: '$(openssl rand -base64 32)'}]}}]}]}" |
    sed '1s/^/---\n/' > kubernetes/encryption.yaml"#;
/// The same, with the machine's `$address`. It gets copies, since it would read a changed client pair by itself.
const API_SERVER: &str = r#"cp ca.crt client.crt client.key kubernetes/ &&
exec kubernetes/kube-apiserver --etcd-servers="$(cat endpoints)" \
    --etcd-cafile=kubernetes/ca.crt --etcd-certfile=kubernetes/client.crt --etcd-keyfile=kubernetes/client.key \
    --bind-address=127.0.0.1 --advertise-address="$address" --cert-dir=kubernetes \
    --token-auth-file=kubernetes/tokens.csv --authorization-mode=RBAC --service-cluster-ip-range=192.0.2.0/24 \
    --encryption-provider-config=kubernetes/encryption.yaml \
    --service-account-issuer=https://kube.invalid --service-account-key-file=kubernetes/accounts.key \
    --service-account-signing-key-file=kubernetes/accounts.key $(cat kubernetes/flags) > kubernetes/log 2>&1"#;
/// How long the cached list may lag. The API server needs 40 s to notice that a member's machine is gone.
const CACHE_LAG_MAX: Duration = Duration::from_secs(90);
/// This many new acknowledgements show that a writer's writes go on.
const PROGRESS: usize = 10;
const RESTARTS_MAX: usize = 6;

/// A running API server and its writers.
pub struct Kubernetes<'a> {
    model: &'a Model,
    children: [Child; 2],
    pid: String,
    given_up: Vec<Span>,
}

/// Puts the program, its keys and these further flags on the consumer's machine.
pub fn install_api_server(model: &Model, flags: &str) {
    model.shell(UNIT, &format!("cd {DATA} && {PREPARE} && echo {flags} > kubernetes/flags"));
    for file in [&given("KUBE_APISERVER").display().to_string(), CLIENTS] {
        model.run(&["scp", file, &format!("{UNIT}:{DATA}/kubernetes/")]);
    }
}

/// Starts it with the endpoints and certificates that are in the consumer's directory.
pub fn start_api_server(model: &Model) -> Child {
    let address = &model.status()["applications"]["consumer"]["units"][UNIT]["public-address"];
    model.start(&["ssh", UNIT, &format!("cd {DATA} && address={address} && {API_SERVER}")])
}

impl<'a> Kubernetes<'a> {
    /// Deploys it beside a cluster that has settled; returns once all writers write.
    pub fn deploy(model: &'a Model) -> Kubernetes<'a> {
        Kubernetes::deploy_with(model, "")
    }

    /// With more flags for the API server.
    pub fn deploy_with(model: &'a Model, flags: &str) -> Kubernetes<'a> {
        model.make_consumer("consumer");
        let members = model.units("etcd").len();
        model.assert_known_by_their_own(&["consumer"]);
        model.wait_for("consumer", super::Active, &format!("at {members} endpoints"));
        install_api_server(model, flags);
        let write =
            "exec python3 kubernetes/clients.py write >> kubernetes/acknowledged 2> kubernetes/refused";
        let children =
            [start_api_server(model), model.start(&["ssh", UNIT, &format!("cd {DATA} && {write}")])];
        let mut kubernetes = Kubernetes { model, children, pid: String::new(), given_up: Vec::new() };
        kubernetes.wait_for_writes(members);
        kubernetes.pid = kubernetes.current_pid();
        model.ledger.begin();
        kubernetes
    }

    /// Waits until writes go on through the API server; returns the last one's revision.
    pub fn wait_for_objects(&self) -> u64 {
        self.wait_for_writes(0).iter().rfind(|write| write.is_object()).unwrap().revision
    }

    /// Waits until writes go on through the API server and at this many members; returns all so far.
    fn wait_for_writes(&self, members: usize) -> Vec<Write> {
        let mut writes = self.writes();
        let before = writes.len();
        wait_until("writes through the API server and at each member", || {
            writes = self.writes();
            let mut counts = BTreeMap::<_, usize>::new();
            for write in &writes[before..] {
                *counts.entry((write.is_object(), &write.by)).or_default() += 1;
            }
            counts.retain(|_, count| *count >= PROGRESS);
            counts.keys().any(|(is_object, _)| *is_object) && counts.len() > members
        });
        writes
    }

    /// Acts as a slow control plane: restarts the API server this long after each change of the relation's
    /// credentials, until it has the current ones and `is_over`. Fails the test if the API server refuses a write
    /// outside those restarts, except for one that times out at each change of the raft leader. Returns the number
    /// of restarts.
    pub fn follow_relation(&mut self, lag: Duration, members: usize, is_over: impl Fn() -> bool) -> usize {
        let differ =
            "for file in ca.crt client.crt client.key; do cmp -s $file kubernetes/$file || echo $file; done";
        let model = self.model;
        let has_changed = || !model.shell(UNIT, &format!("cd {DATA} && {differ}")).is_empty();
        for restarts in 0..RESTARTS_MAX {
            let term_before = model.raft_term("etcd/0");
            let before = self.refusals();
            wait_until("other credentials, or the end", || has_changed() || is_over());
            let is_due = has_changed();
            if is_due {
                std::thread::sleep(lag);
            }
            // While raft transfers leadership, it drops the writes that followers forward, and nobody answers them.
            let refused = &self.refusals()[before.len()..];
            let elections = model.raft_term("etcd/0") - term_before;
            let are_timeouts = refused.lines().all(|line| line.ends_with("timed out"));
            assert!(
                are_timeouts && refused.lines().count() as u64 <= elections,
                "refused after {restarts} restarts, during {elections} elections:\n{refused}"
            );
            if !is_due {
                return restarts;
            }
            self.model.shell(UNIT, &format!("kill -9 {}", self.pid.trim()));
            self.children[0].wait().unwrap();
            self.children[0] = start_api_server(self.model);
            self.wait_for_writes(members);
            self.pid = self.current_pid();
        }
        panic!("the credentials have changed more than {RESTARTS_MAX} times");
    }

    /// The writer's notes about writes that the API server did not accept.
    pub fn refusals(&self) -> String {
        self.model.shell(UNIT, &format!("grep -F 127.0.0.1:6443 {DATA}/kubernetes/refused || true"))
    }

    /// Runs an operation that returns to the revision `kept`, and leaves this many members serving. Writes after
    /// that revision are given up until the new history acknowledges its first one, not until the operation
    /// ends.
    pub fn go_back(&mut self, kept: u64, members: usize, operation: impl FnOnce()) {
        let earlier = self.writes();
        operation();
        let (writes, held) = (self.wait_for_writes(members), self.keys());
        let last = earlier.iter().rfind(|write| write.is_object()).unwrap();
        assert!(!last.is_in(&held), "etcd has not gone back to revision {kept}: it has {last:?}");
        let span = Span::find(&writes, earlier.len(), kept, &held).expect("no new write has survived");
        eprintln!("kubernetes: back to revision {kept}; then came {:?}", writes[span.opened]);
        self.given_up.push(span);
    }

    /// Fails the test unless writes go on through the first API server and at this many members, nothing is lost
    /// that was not given up, revisions have only grown, and the API server lists what etcd has.
    #[track_caller]
    pub fn judge(&self, step: &str, members: usize) {
        let (writes, held) = (self.wait_for_writes(members), self.keys());
        let mut faults = judge::of_writes(&writes, &self.given_up, &held);
        // This one promises to be current, so its first answer counts.
        faults.extend(self.faults_of_list("ordinary", "", &held));
        let (begun, mut cached) = (Instant::now(), Vec::new());
        wait_until("a verdict on the cached list", || {
            cached = self.faults_of_list("cached", "?resourceVersion=0", &held);
            cached.is_empty() || begun.elapsed() > CACHE_LAG_MAX
        });
        faults.extend(cached);
        assert!(faults.is_empty(), "after {step}:\n{}", faults.join("\n"));
        assert_eq!(self.current_pid(), self.pid, "after {step}: the API server was restarted");
        eprintln!("kubernetes: right after {step}, with {} writes", writes.len());
    }

    /// Judges the last step, and adds the objects that are still owed to the table of a long run.
    #[track_caller]
    pub fn finish(self, step: &str, members: usize) {
        self.judge(step, members);
        let (mut objects, held) = (self.writes(), self.keys());
        objects.retain(Write::is_object);
        let gap_ms = objects.windows(2).map(|pair| pair[1].at_ms - pair[0].at_ms).max();
        let acknowledged = objects.iter().filter(|write| write.is_in(&held)).count() as u64;
        let writes = Writes { acknowledged, lost: 0, gap_ms };
        eprintln!("kubernetes: {writes:?}");
        self.model.ledger.note_writes(writes);
    }

    /// Deletes all objects through the API server, as an operator might by mistake.
    pub fn delete_everything(&self) {
        let first = self.writes().into_iter().find(Write::is_object).unwrap();
        self.request("DELETE", "/api/v1/namespaces/default/configmaps", &serde_json::Value::Null);
        assert!(!first.is_in(&self.keys()), "{first:?} is still there");
    }

    fn faults_of_list(&self, name: &str, query: &str, before: &Keys) -> Vec<String> {
        judge::of_list(name, before, &self.ask(&format!("list '{query}'")), &self.keys())
    }

    fn current_pid(&self) -> String {
        self.model.shell(UNIT, "pgrep -x kube-apiserver")
    }

    fn writes(&self) -> Vec<Write> {
        let text = self.model.shell(UNIT, &format!("cat {DATA}/kubernetes/acknowledged"));
        let whole_lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        whole_lines.map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    fn keys(&self) -> Keys {
        self.ask("keys")
    }

    /// The first answer that is not an error.
    fn ask(&self, words: &str) -> Keys {
        let line = format!("cd {DATA} && python3 kubernetes/clients.py {words} 2>> kubernetes/refused");
        let mut answer = Vec::new();
        wait_until(&format!("an answer to {words}"), || {
            let output = self.model.attempt(&["ssh", UNIT, &line]);
            answer = output.stdout;
            output.status.success()
        });
        serde_json::from_slice(&answer).unwrap()
    }
}

impl Drop for Kubernetes<'_> {
    /// The programs themselves end with their machine.
    fn drop(&mut self) {
        if std::thread::panicking() {
            let line = format!("cd {DATA}/kubernetes && tail -n 40 log refused | cut -c 1-400");
            eprintln!("{}", String::from_utf8_lossy(&self.model.attempt(&["ssh", UNIT, &line]).stdout));
        }
        for child in &mut self.children {
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}
