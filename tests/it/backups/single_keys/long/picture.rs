//! The session in the README's picture. `WRITE_PAGES=1` saves it for `scripts/undo-picture`.

use std::fs;

use serde_json::{Value, json};

use super::with_store;
use crate::backups::{cluster, text};
use crate::pages::output::{MORE, comparable, for_page};
use crate::sim::Kubernetes;
use crate::{NEXT, PROJECT};

fn deployment(replicas: u32, image: &str) -> Value {
    let labels = json!({ "app": "web" });
    let pod = json!({ "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "web", "image": image }] } });
    let spec = json!({ "replicas": replicas, "selector": { "matchLabels": labels }, "template": pod });
    json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web", "namespace": "shop" }, "spec": spec })
}

#[test]
fn the_picture_shows_a_real_undo_of_kubectl_apply() {
    let model = with_store(cluster(NEXT, 1, &[]));
    let kubernetes = Kubernetes::deploy(&model);
    kubernetes.install_clients();
    kubernetes.client("kubectl create namespace shop");
    kubernetes.client(&format!("echo '{}' | kubectl apply -f -", deployment(3, "web:1.4")));
    // Field managers have times in whole seconds, so kubectl is recognized only in a later second than the creation.
    kubernetes.shell(&format!("sleep 1 && echo '{}' > staging.yaml", deployment(0, "web:dev")));
    let kubectl = |command| format!("$ {command}\n{}", kubernetes.client(command).trim_end());

    let mut session = vec![kubectl("kubectl apply -f staging.yaml")];
    let mut command = "juju run etcd/0 list-changes namespace=shop".to_owned();
    for shown in [&["output:", MORE][..], &["next:", "output:", MORE], &["changed:", MORE]] {
        let printed = model.run(&Vec::from_iter(command.split_whitespace().skip(1)));
        let shown = Vec::from_iter(shown.iter().map(ToString::to_string));
        // How the creation of the objects is listed depends on its timing.
        let excerpt = printed.split("  Created objects").next().unwrap();
        session.push(format!("$ {command}\n{}", for_page(excerpt, &shown).join("\n")));
        let results: Value = yaml_serde::from_str(&printed).unwrap();
        command = results.get("next").map_or("", text).trim().to_owned();
    }
    session.push(kubectl("kubectl -n shop get deployment web -o jsonpath='{.spec.replicas} {..image}'"));
    let session = session.join("\n\n") + "\n";
    assert!(session.ends_with("\n3 web:1.4\n"), "{session}");

    let path = format!("{PROJECT}/docs/images/undo.txt");
    if crate::documentation::is_writing() {
        fs::write(&path, &session).unwrap();
    }
    let lines = |text: &str| comparable(&Vec::from_iter(text.lines().map(str::to_owned)));
    assert_eq!(lines(&session), lines(&fs::read_to_string(&path).unwrap()));
    kubernetes.finish("the session of the README", 1);
}
