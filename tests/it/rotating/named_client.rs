//! A named client that connects to every member all the time, and whose operator reads only the table of `juju status`.

use std::process::Child;

use crate::sim::{Model, wait_until};

const UNIT: &str = "etcd/0";
const DIRECTORY: &str = "/root/alice";

pub struct NamedClient<'a> {
    model: &'a Model,
    probe: Child,
}

impl<'a> NamedClient<'a> {
    /// Starts the client. It writes a line for each connection, with curl's error if there is one, and stops after half
    /// an hour at the latest.
    pub fn start(model: &'a Model, members: &str) -> NamedClient<'a> {
        assert_eq!(model.leader(), UNIT);
        issue(model);
        let script = format!(
            "cd {DIRECTORY}; while [ ! -e stop ] && [ $SECONDS -lt 1800 ]; do
                for member in {members}; do
                    files=$(readlink current)
                    curl -fsS --http1.1 --noproxy '*' -m 10 --cacert $files/ca.crt --cert $files/client.crt \
                        --key $files/client.key -w '\\n' https://$member:2379/version 2>&1
                    sleep 0.3
                done
            done >log"
        );
        NamedClient { model, probe: model.watch(UNIT, &script) }
    }

    /// Issues new credentials when all units show this cue, and once more afterwards if the action says so. In between,
    /// it ends the delay instead of waiting for it, and then waits only until all units are active and idle.
    pub fn follow_the_guide(&self, cue: &str) {
        let model = self.model;
        wait_until("the cue for new credentials", || {
            model.wait_all_idle();
            let table = model.run(&["status", "etcd"]);
            let units = table.lines().filter(|line| line.starts_with("etcd/"));
            units.filter(|line| line.contains(" waiting ") && line.contains(cue)).count() == 3
        });
        self.await_round();
        let must_repeat = issue(model);
        model.configure("ca_change_delay=0").wait_active("etcd");
        self.await_round();
        if must_repeat {
            assert!(!issue(model));
        }
    }

    /// Waits until the client has tried every member with its current files.
    fn await_round(&self) {
        let connections = || self.log().lines().filter(|line| !line.is_empty()).count();
        let before = connections();
        wait_until("the named client's next connections", || connections() > before + 3);
    }

    fn log(&self) -> String {
        self.model.shell(UNIT, &format!("cat {DIRECTORY}/log"))
    }

    /// Whether the client accepts a server with this certificate.
    pub fn trusts(&self, certificate: &str) -> bool {
        let verify =
            format!("echo '{certificate}' | openssl verify -CAfile {DIRECTORY}/current/ca.crt 2>&1 || true");
        self.model.shell(UNIT, &verify).contains(": OK")
    }

    /// A member that restarts closes its connections, but neither side may ever reject the other's certificate.
    pub fn assert_never_refused(mut self) {
        self.await_round();
        self.model.shell(UNIT, &format!("touch {DIRECTORY}/stop"));
        self.probe.wait().unwrap();
        let log = self.log();
        let is_refusal = |line: &&str| line.contains("alert") || line.contains("certificate");
        assert_eq!(log.lines().find(is_refusal), None);
        assert!(log.lines().rev().take(3).all(|line| line.contains("etcdserver")), "{log}");
    }
}

/// Gives the client new credentials. Returns whether the action says to issue them again.
fn issue(model: &Model) -> bool {
    let results = model.run_action(UNIT, &["package-client-credentials", "name=alice"]);
    let install = format!(
        "set -e; mkdir -p {DIRECTORY}; cd {DIRECTORY}; files=$(mktemp -d -p .)
        tar xzf /home/ubuntu/etcd_credentials.tar.gz -C $files; ln -s $files next; mv -T next current"
    );
    model.shell(UNIT, &install);
    results["warning"].as_str().is_some_and(|warning| warning.contains("issue them again"))
}
