//! Kubernetes' controller manager beside the API server, and requests as `kubectl` would make them. There is no
//! scheduler and no kubelet, so pods stay pending.

use std::process::Child;

use serde_json::{Value, json};

use super::{DATA, Kubernetes, UNIT};
use crate::sim::given;

const PROGRAM: &str = "kube-controller-manager";

/// A running controller manager.
pub struct Controllers<'a> {
    kubernetes: &'a Kubernetes<'a>,
    child: Child,
}

impl Kubernetes<'_> {
    pub fn start_controllers(&self) -> Controllers<'_> {
        let (model, program) = (self.model, given("KUBE_APISERVER").with_file_name(PROGRAM));
        model.run(&["scp", &program.display().to_string(), &format!("{UNIT}:{DATA}/kubernetes/")]);
        let token = model.shell(UNIT, &format!("cut -d, -f1 {DATA}/kubernetes/tokens.csv"));
        let server = json!({ "server": "https://127.0.0.1:6443", "certificate-authority": "apiserver.crt" });
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "it",
            "clusters": [{ "name": "it", "cluster": server }],
            "users": [{ "name": "it", "user": { "token": token.trim() } }],
            "contexts": [{ "name": "it", "context": { "cluster": "it", "user": "it" } }],
        });
        let line = format!(
            "cd {DATA}/kubernetes && echo '{config}' > config && echo $$ > controllers.pid && exec ./{PROGRAM} \
             --kubeconfig=config --leader-elect=false --secure-port=0 --root-ca-file=apiserver.crt >> log 2>&1"
        );
        Controllers { kubernetes: self, child: model.start(&["ssh", UNIT, &line]) }
    }

    /// The API server's answer, which is a `Status` if it refuses.
    pub fn request(&self, method: &str, path: &str, body: &Value) -> Value {
        let body = if body.is_null() { String::new() } else { format!("--json '{body}'") };
        let line = format!(
            "cd {DATA}/kubernetes && curl -sS -X {method} {body} --cacert apiserver.crt --noproxy '*' \
             -H \"Authorization: Bearer $(cut -d, -f1 tokens.csv)\" https://127.0.0.1:6443{path}"
        );
        serde_json::from_str(&self.model.shell(UNIT, &line)).unwrap()
    }
}

impl Controllers<'_> {
    pub fn stop(mut self) {
        self.kubernetes.model.shell(UNIT, &format!("kill -9 $(cat {DATA}/kubernetes/controllers.pid)"));
        self.child.wait().unwrap();
    }
}

impl Drop for Controllers<'_> {
    /// The program itself ends with its machine.
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
