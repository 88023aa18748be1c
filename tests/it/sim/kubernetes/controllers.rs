//! Kubernetes' controller manager beside the API server, and requests as `kubectl` would make them. There is no
//! scheduler and no kubelet, so pods stay pending.

use std::process::Child;

use serde_json::{Value, json};

use super::{DATA, Kubernetes, UNIT};
use crate::sim::{given, wait_until};

const PROGRAM: &str = "kube-controller-manager";
/// Shell, in the directory of the API server's files.
pub const CURL: &str =
    r#"curl -sS --cacert apiserver.crt --noproxy '*' -H "Authorization: Bearer $(cut -d, -f1 tokens.csv)""#;
pub const SERVER: &str = "https://127.0.0.1:6443";

/// A controller manager.
pub struct Controllers<'a> {
    kubernetes: &'a Kubernetes<'a>,
    /// `None` while it is stopped.
    child: Option<Child>,
}

impl Kubernetes<'_> {
    pub fn start_controllers(&self) -> Controllers<'_> {
        let (model, program) = (self.model, given("KUBE_APISERVER").with_file_name(PROGRAM));
        model.run(&["scp", &program.display().to_string(), &format!("{UNIT}:{DATA}/kubernetes/")]);
        self.write_kubeconfig();
        // The program gives up unless the API server is healthy within ten seconds.
        wait_until("a healthy API server", || self.shell(&format!("{CURL} {SERVER}/healthz")).trim() == "ok");
        let mut controllers = Controllers { kubernetes: self, child: None };
        controllers.start();
        controllers
    }

    fn write_kubeconfig(&self) {
        let token = self.model.shell(UNIT, &format!("cut -d, -f1 {DATA}/kubernetes/tokens.csv"));
        let server = json!({ "server": SERVER, "certificate-authority": "apiserver.crt" });
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "it",
            "clusters": [{ "name": "it", "cluster": server }],
            "users": [{ "name": "it", "user": { "token": token.trim() } }],
            "contexts": [{ "name": "it", "context": { "cluster": "it", "user": "it" } }],
        });
        self.shell(&format!("echo '{config}' > config.new && mv config.new config"));
    }

    /// Copies `kubectl` and `helm` to the API server's machine, for [`Kubernetes::client`].
    pub fn install_clients(&self) {
        self.write_kubeconfig();
        for program in ["KUBECTL", "HELM"] {
            self.model.run(&[
                "scp",
                &given(program).display().to_string(),
                &format!("{UNIT}:{DATA}/kubernetes/"),
            ]);
        }
    }

    /// Runs a line with those programs, and with the controller manager's credentials.
    pub fn client(&self, line: &str) -> String {
        self.shell(&format!("export KUBECONFIG=$PWD/config PATH=$PWD:$PATH && {line}"))
    }

    /// Runs a line on the API server's machine, in the directory of its files.
    pub fn shell(&self, line: &str) -> String {
        self.model.shell(UNIT, &format!("cd {DATA}/kubernetes && {line}"))
    }

    /// Rewrites one large ConfigMap until etcd's quota stops that.
    pub fn fill_database(&self, name: &str) {
        let path = "/api/v1/namespaces/kube-public/configmaps";
        self.request("POST", path, &json!({ "metadata": { "name": name } }));
        let body = format!(r#"printf '{{"metadata":{{"name":"{name}"}},"data":{{"text":"%0300000d"}}}}' $n"#);
        let is_full =
            format!("{body} | {CURL} -X PUT --json @- {SERVER}{path}/{name} | grep -q 'space exceeded'");
        self.shell(&format!("for n in $(seq 2000); do {is_full} && exit 0; done; exit 1"));
    }

    /// The API server's answer, which is a `Status` if it refuses.
    pub fn request(&self, method: &str, path: &str, body: &Value) -> Value {
        let body = if body.is_null() { String::new() } else { format!("--json '{body}'") };
        let answer = self.shell(&format!("{CURL} -X {method} {body} '{SERVER}{path}'"));
        // A kind that is not served yet gets an answer in plain text.
        if answer.starts_with("404 page not found") {
            return json!({ "kind": "Status", "code": 404 });
        }
        serde_json::from_str(&answer).unwrap()
    }

    pub fn get(&self, path: &str) -> Value {
        self.request("GET", path, &Value::Null)
    }

    /// From now on the namespace `busy` loses a ConfigMap and a ReplicaSet's pod every two seconds, and gets new ones.
    /// Returns after a few rounds. The loop ends with its machine.
    pub fn keep_deleting(&self) {
        let labels = json!({ "app": "worker" });
        let pod = json!({ "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "it", "image": "none" }] } });
        let set = json!({ "metadata": { "name": "worker" }, "spec": { "selector": { "matchLabels": labels }, "template": pod } });
        self.request("POST", "/api/v1/namespaces", &json!({ "metadata": { "name": "busy" } }));
        self.request("POST", "/apis/apps/v1/namespaces/busy/replicasets", &set);
        let busy = format!("{SERVER}/api/v1/namespaces/busy");
        let script = format!(
            r#"for round in $(seq 2000); do
    {CURL} --json '{{"metadata": {{"name": "tick-'$round'"}}}}' {busy}/configmaps
    sleep 2
    {CURL} -X DELETE {busy}/configmaps/tick-$round {busy}/pods
    echo $round > round
done"#
        );
        self.shell(&format!("echo 0 > round && cat > busy <<'END'\n{script}\nEND\nsetsid -f sh busy </dev/null >/dev/null 2>&1"));
        wait_until("routine deletions", || {
            self.shell("cat round").trim().parse().is_ok_and(|round: u32| round > 4)
        });
    }
}

impl Controllers<'_> {
    pub fn start(&mut self) {
        let line = format!(
            "cd {DATA}/kubernetes && echo $$ > controllers.pid && exec ./{PROGRAM} \
             --kubeconfig=config --leader-elect=false --secure-port=0 --root-ca-file=apiserver.crt >> log 2>&1"
        );
        self.child = Some(self.kubernetes.model.start(&["ssh", UNIT, &line]));
    }

    pub fn stop(&mut self) {
        self.kubernetes.shell("kill -9 $(cat controllers.pid)");
        self.child.take().unwrap().wait().unwrap();
    }
}

impl Drop for Controllers<'_> {
    /// The program itself ends with its machine.
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}
