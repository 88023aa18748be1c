//! Single histories whose right answer the oracle does not know, or that no seed generates.

use serde_json::json;

use super::actions;
use super::etcd::{self, Etcd};
use super::values::{DEPLOYMENTS, Encrypted, Thing, envelope, field};
use crate::undo::Results;

const HELM_HISTORY: &str = "helm history web --namespace shop";
const WEB: &str = "/registry/deployments/shop/web";
const PRICES: &str = "/registry/configmaps/shop/prices";
const PASSWORD: &str = "/registry/secrets/shop/password";
const CRD: &str = "/registry/apiextensions.k8s.io/customresourcedefinitions/widgets.example.org";
const JOB: &str = "/registry/jobs/shop/migrate";

struct Example {
    etcd: Etcd,
    encrypted: Encrypted,
}

fn record(version: u32) -> String {
    format!("/registry/secrets/shop/sh.helm.release.v1.web.v{version}")
}

#[track_caller]
fn assert_says(results: &Results, words: &str) {
    assert!(results["output"].contains(words), "no {words:?} in\n{}", results["output"]);
}

impl Example {
    fn new(encrypted: Encrypted) -> Example {
        let mut example = Example { etcd: Etcd::default(), encrypted };
        example.etcd.now_ms = 1_800_000_000_000;
        for key in [WEB, PRICES, PASSWORD, JOB] {
            example.put(key, 0, None);
        }
        example.record(1, "deployed");
        example.etcd.back_up();
        example.etcd.now_ms += 60_000;
        example
    }

    /// With the same `edits` as before, only the status changes.
    fn put(&mut self, key: &str, edits: u64, tool: Option<&'static str>) {
        let managers = tool.map(|tool| (tool, self.etcd.now_ms / 1000)).into_iter().collect();
        self.write(Thing { key: key.to_owned(), edits, managers, ..Thing::default() });
    }

    fn record(&mut self, version: u32, status: &'static str) {
        self.write(Thing { key: record(version), release: Some(status), ..Thing::default() });
    }

    fn write(&mut self, mut thing: Thing) {
        thing.resource = [DEPLOYMENTS, "configmaps", "secrets", "jobs", "clusterroles", "namespaces"]
            .into_iter()
            .find(|it| thing.key.contains(it))
            .unwrap_or_default();
        thing.writes = self.etcd.revision() as u64;
        self.etcd.now_ms += 50;
        self.etcd.commit(vec![etcd::put(&thing.key, thing.value(self.encrypted), 0)]);
    }

    fn delete(&mut self, key: &str) {
        self.etcd.commit(vec![etcd::delete(key)]);
    }

    fn value(&self, key: &str) -> Vec<u8> {
        self.etcd.keys[key].value.clone()
    }

    fn run(&mut self, words: &str) -> Results {
        actions::run(&mut self.etcd, &format!("juju run etcd/0 {words}"))
    }

    /// Pastes a command, and then the one that its preview offers.
    fn confirm(&mut self, command: &str) -> Results {
        let preview = actions::run(&mut self.etcd, command);
        actions::run(&mut self.etcd, &preview["next"])
    }

    fn undo_next(&mut self) -> Results {
        let found = self.run("list-changes");
        self.confirm(found.get("next").expect(&found["output"]))
    }

    fn define(&mut self, versions: &[&str], stored: &[&str]) {
        let versions = Vec::from_iter(
            versions.iter().map(|name| json!({ "name": name, "storage": stored.last() == Some(name) })),
        );
        let value = json!({ "metadata": {}, "spec": { "versions": versions }, "status": { "storedVersions": stored } });
        self.etcd.commit(vec![etcd::put(CRD, value.to_string().into(), 0)]);
    }

    fn upgrade(&mut self) {
        self.record(2, "pending-upgrade");
        self.put(WEB, 1, Some("helm"));
        self.delete(PRICES);
        self.etcd.now_ms += 90_000;
        self.record(1, "superseded");
        self.record(2, "deployed");
    }
}

#[test]
fn an_upgrade_by_helm_is_left_to_its_rollback() {
    for (encrypted, rollback) in
        [(Encrypted::Nothing, "helm rollback web 1 --namespace shop"), (Encrypted::Secrets, HELM_HISTORY)]
    {
        let mut example = Example::new(encrypted);
        example.upgrade();
        assert_eq!(example.run("list-changes")["next"], rollback);
        // The preview of one key does not read the earlier records.
        assert_says(&example.run(&format!("restore-keys key={PRICES} revision=7 through=8")), HELM_HISTORY);
    }
}

#[test]
fn an_uninstall_just_after_an_upgrade_goes_back_to_the_deployed_record() {
    for encrypted in [Encrypted::Nothing, Encrypted::Secrets] {
        for keeps_history in [false, true] {
            let mut example = Example::new(encrypted);
            example.upgrade();
            let keys = [record(1), record(2), WEB.to_owned()];
            let before = keys.each_ref().map(|key| example.value(key));
            example.record(2, "uninstalling");
            example.delete(WEB);
            if keeps_history {
                example.record(2, "uninstalled");
            } else {
                example.delete(&record(1));
                example.delete(&record(2));
            }
            example.undo_next();
            assert_eq!(keys.map(|key| example.value(&key)), before);
        }
    }
}

#[test]
fn an_edit_is_undone_and_taken_back_amid_writes_of_its_status() {
    let mut example = Example::new(Encrypted::Secrets);
    let before = example.value(WEB);
    for _ in 0..50 {
        example.put(WEB, 1, None);
    }
    let edited = example.value(WEB);
    assert_eq!(example.run(&format!("list-changes key={WEB}"))["revision-before"], "5");
    let done = example.undo_next();
    assert_eq!(example.value(WEB), before);
    assert!(!example.run("list-changes").contains_key("next"));
    example.put(WEB, 0, None);
    example.confirm(&done["undo"]);
    assert_eq!(example.value(WEB), edited);
}

#[test]
fn a_deletion_comes_before_edits_and_two_edits_get_no_next() {
    let mut example = Example::new(Encrypted::Secrets);
    example.put(WEB, 1, Some("kubectl-set"));
    example.put(PRICES, 1, Some("kubectl-edit"));
    assert!(!example.run("list-changes").contains_key("next"));
    example.delete(PASSWORD);
    assert_eq!(example.undo_next()["put"], "1");
    assert!(example.etcd.keys.contains_key(PASSWORD));
}

#[test]
fn a_key_that_was_created_anew_is_settled_only_with_its_earlier_content() {
    let mut example = Example::new(Encrypted::Secrets);
    example.delete(PRICES);
    example.put(PRICES, 1, None);
    example.put(PRICES, 0, None);
    assert_says(&example.run("list-changes"), "no further deletion");
    let before = example.value(PASSWORD);
    example.delete(PASSWORD);
    example.put(PASSWORD, 1, None);
    example.undo_next();
    assert_eq!(example.value(PASSWORD), before);
}

#[test]
fn a_job_is_set_back_only_on_request_and_with_a_warning() {
    let mut example = Example::new(Encrypted::Secrets);
    example.put(JOB, 1, Some("kubectl-label"));
    let preview = example.run("restore-keys revision=5 through=6 edits=true");
    assert!(!preview.contains_key("next"));
    assert_says(&actions::run(&mut example.etcd, &preview["overwrite"]), "WARNING: these Jobs");
}

#[test]
fn a_preview_up_to_the_latest_revision_confirms_only_what_it_has_shown() {
    let mut example = Example::new(Encrypted::Secrets);
    example.delete(PRICES);
    let preview = example.run("restore-keys revision=5 through=latest");
    example.delete(PASSWORD);
    assert_eq!(actions::run(&mut example.etcd, &preview["next"])["put"], "1");
}

#[test]
fn without_earlier_values_deletions_are_listed_and_the_lack_is_named() {
    let mut example = Example::new(Encrypted::Secrets);
    example.etcd.has_damaged_backup = true;
    example.put(WEB, 1, None);
    example.delete(PRICES);
    let found = example.run("list-changes");
    assert_says(&found, "the earlier values of 1 write are unknown: the full backup is damaged");
    assert!(found["next"].contains(PRICES));
}

#[test]
fn an_empty_answer_names_its_period() {
    let mut example = Example::new(Encrypted::Secrets);
    for words in ["", "namespace=shop", "prefix=/app/", "key=/app/mode"] {
        let found = example.run(&format!("list-changes {words}"));
        assert_says(&found, "from 2027-01-15T07:01:00.250Z to now; use since= to look further back.");
    }
}

#[test]
fn a_role_that_is_aggregated_twice_in_a_second_is_not_edited() {
    let mut example = Example::new(Encrypted::Secrets);
    for edits in 0..3 {
        example.put("/registry/clusterroles/admin", edits, Some("clusterrole-aggregation-controller"));
    }
    assert!(!example.run("list-changes")["output"].contains("edited"));
}

#[test]
fn no_encrypted_put_that_may_be_a_mark_is_hidden_by_later_ones() {
    let mut example = Example::new(Encrypted::Everything);
    let volumes = Vec::from_iter((10..31).map(|it| format!("/registry/persistentvolumes/pvc-{it}")));
    for key in &volumes {
        example.etcd.commit(vec![etcd::put(key, "k8s:enc:".into(), 0)]);
    }
    let found = example.run("list-changes");
    for key in &volumes {
        assert_says(&found, key);
    }
}

#[test]
fn a_deletion_while_helm_waits_is_not_taken_for_its_own() {
    let mut example = Example::new(Encrypted::Secrets);
    example.record(2, "pending-upgrade");
    example.put(WEB, 1, Some("helm"));
    example.etcd.now_ms += 12_000;
    example.delete(PASSWORD);
    example.record(1, "superseded");
    example.record(2, "deployed");
    assert!(example.run("list-changes")["next"].contains(PASSWORD));
}

#[test]
fn an_edit_that_cannot_be_excepted_is_named() {
    let mut example = Example::new(Encrypted::Secrets);
    let longer = format!("{WEB}-api");
    example.put(&longer, 0, None);
    example.put(&longer, 1, Some("kubectl"));
    example.put(WEB, 1, Some("kubectl-edit"));
    example.put(PRICES, 1, Some("kubectl"));
    assert_says(&example.run("list-changes"), &format!("unrelated edits:\n    {WEB}"));
}

#[test]
fn an_edit_before_a_marked_namespace_is_emptied_is_kept_and_a_later_one_is_named() {
    let mut example = Example::new(Encrypted::Secrets);
    let key = "/registry/namespaces/shop".to_owned();
    example.write(Thing { key, is_marked: true, ..Thing::default() });
    example.put(PRICES, 1, Some("kubectl-edit"));
    let expected = [example.value(PRICES), example.value(WEB)];
    example.delete(PRICES);
    example.put(WEB, 1, Some("operator"));
    example.delete(WEB);
    let command = example.run("list-changes")["next"].clone();
    assert_says(&actions::run(&mut example.etcd, &command), &format!("lose that write:\n    {WEB}"));
    example.confirm(&command);
    assert_eq!([example.value(PRICES), example.value(WEB)], expected);
}

#[test]
fn a_counter_is_neither_listed_nor_set_back() {
    let mut example = Example::new(Encrypted::Secrets);
    for round in 0..=40 {
        if round % 40 == 0 {
            example.put("/app/mode", round, None);
        }
        example.put("/app/counter", round, None);
        if round % 40 == 0 {
            example.put("/app/limit", round, None);
        }
    }
    let counter = example.value("/app/counter");
    assert_eq!(example.undo_next()["put"], "2");
    assert_eq!(example.value("/app/counter"), counter);
}

#[test]
fn more_edits_than_are_kept_by_name_still_get_one_command() {
    let mut example = Example::new(Encrypted::Secrets);
    for value in ["right", "wrong"] {
        example.etcd.back_up();
        for batch in 0..32 {
            example.etcd.commit(
                (0..1000).map(|it| etcd::put(&format!("/app/{batch}-{it}"), value.into(), 0)).collect(),
            );
        }
    }
    let found = example.run("list-changes");
    assert_says(&found, "32000 edited");
    assert!(found["next"].contains("prefix=/app/ revision=37 through=69 edits=true"));
}

#[test]
fn an_oversized_key_is_named_and_does_not_block_the_keys_after_it() {
    let mut example = Example::new(Encrypted::Secrets);
    let large = vec![0; actions::VALUE_BYTES_MAX + 1];
    example.etcd.commit(vec![etcd::put("/app/a", large, 0), etcd::put("/app/b", "small".into(), 0)]);
    example.etcd.commit(vec![etcd::delete("/app/a"), etcd::delete("/app/b")]);
    let done = example.undo_next();
    assert!(done["message"].contains("/app/a exceed etcd's request size limit"), "{done:?}");
    assert_eq!(done["put"], "1");
    assert_eq!(example.value("/app/b"), b"small");
}

#[test]
fn each_edit_is_listed_with_its_own_fields_and_the_preview_with_all_that_will_change() {
    let mut example = Example::new(Encrypted::Secrets);
    example.put(WEB, 1, Some("kubectl-set"));
    example.write(Thing { key: WEB.to_owned(), edits: 1, replicas: 3, ..Thing::default() });
    example.put(PASSWORD, 1, None);
    let found = example.run("list-changes");
    assert_says(&found, &format!("by kubectl-set\n    {WEB}: spec.template (changed)\n"));
    assert_says(&found, &format!("{WEB}: spec.replicas (changed)\n    {PASSWORD}: (encrypted"));
    assert_says(&example.run(&format!("list-changes key={WEB}")), "by kubectl-set: spec.template (changed);");
    let preview = example.run("restore-keys revision=5 through=7 edits=true");
    assert_says(&preview, &format!("{WEB}: spec.replicas (changed since), spec.template (changed since)\n"));
}

#[test]
fn a_created_object_is_listed_by_itself_and_no_older_edit_is_offered_in_its_place() {
    let mut example = Example::new(Encrypted::Secrets);
    example.put(PRICES, 1, Some("kubectl-edit"));
    example.etcd.now_ms += 60_000;
    example.put("/registry/clusterroles/new", 0, Some("kubectl-create"));
    let found = example.run("list-changes");
    assert_says(&found, "1 created, by kubectl-create\n    /registry/clusterroles/new");
    assert!(!found.contains_key("next"));
}

#[test]
fn an_edit_that_a_controller_may_have_made_is_named_in_the_list_and_the_preview() {
    let mut example = Example::new(Encrypted::Secrets);
    example.put(JOB, 1, None);
    assert_says(&example.run("list-changes"), &format!("{JOB}: metadata.annotations.note"));
    assert_says(
        &example.run("restore-keys revision=5 through=6 edits=true"),
        &format!("(use key= to restore one):\n    {JOB}"),
    );
}

#[test]
fn a_later_write_does_not_hide_the_fields_of_an_edit_that_a_controller_may_have_made() {
    let mut example = Example::new(Encrypted::Secrets);
    let node = "/registry/minions/worker";
    let put = |example: &mut Example, metadata| {
        let value = json!({ "metadata": metadata });
        example.etcd.commit(vec![etcd::put(node, value.to_string().into(), 0)]);
    };
    put(&mut example, json!({ "labels": { "pool": "a", "os": "linux" }, "annotations": { "ip": "1" } }));
    put(&mut example, json!({ "labels": { "os": "linux" }, "annotations": { "ip": "1" } }));
    put(&mut example, json!({ "labels": { "os": "linux" }, "annotations": { "ip": "2" } }));
    assert_says(&example.run("list-changes"), "metadata.labels.pool (removed)");
}

#[test]
fn a_job_without_an_owner_is_named_whatever_tool_has_created_it() {
    let mut example = Example::new(Encrypted::Secrets);
    example.put("/registry/jobs/shop/import", 0, Some("some-dashboard"));
    assert_says(&example.run("list-changes"), "/registry/jobs/shop/import");
}

#[test]
fn a_recreated_owner_of_claims_is_not_overwritten_by_the_first_command() {
    let mut example = Example::new(Encrypted::Secrets);
    let database = "/registry/statefulsets/shop/db";
    example.put(database, 0, None);
    example.etcd.back_up();
    example.delete(database);
    example.put(database, 1, Some("kubectl"));
    let found = example.run("list-changes");
    assert!(!found["next"].contains("overwrite=true"), "{}", found["next"]);
    assert_says(&found, "overwrite=true");
}

#[test]
fn an_upgrade_gets_no_rollback_if_the_earlier_record_is_unknown() {
    let mut example = Example::new(Encrypted::Nothing);
    example.etcd.has_damaged_backup = true;
    example.upgrade();
    let found = example.run("list-changes");
    assert_says(&found, HELM_HISTORY);
    assert!(!found["output"].contains("helm rollback"), "{}", found["output"]);
}

#[test]
fn the_newest_change_is_named_above_older_deletions() {
    let mut example = Example::new(Encrypted::Secrets);
    example.delete(PRICES);
    assert!(!example.run("list-changes")["output"].contains("Newest"));
    example.put(WEB, 1, Some("kubectl-set"));
    assert!(example.run("list-changes")["output"].starts_with(&format!("Newest change: the edit of {WEB}")));
    example.etcd.now_ms += 60_000;
    example.put(WEB, 2, Some("kubectl"));
    example.put(JOB, 2, Some("kubectl"));
    assert_says(&example.run("list-changes"), &format!("Newest change: the edit of {JOB}"));
}

#[test]
fn a_key_with_a_wrong_path_gets_the_real_one_suggested() {
    let mut example = Example::new(Encrypted::Secrets);
    example.put(WEB, 1, None);
    assert_says(&example.run("list-changes key=/registry/deploy/web"), WEB);
    let refused = example.run("restore-keys key=/registry/nodes/worker revision=5");
    assert!(refused["message"].ends_with("stores this as /registry/minions/worker"), "{refused:?}");
}

#[test]
fn only_the_deletion_of_an_api_service_that_a_person_maintains_is_offered() {
    let key = "/registry/apiregistration.k8s.io/apiservices/v1.example.org";
    for (label, is_offered) in [("app", true), ("kube-aggregator.kubernetes.io/automanaged", false)] {
        let mut example = Example::new(Encrypted::Secrets);
        let value = json!({ "metadata": { "labels": { label: "true" } } });
        example.etcd.commit(vec![etcd::put(key, value.to_string().into(), 0)]);
        example.etcd.back_up();
        example.delete(key);
        assert_eq!(example.run("list-changes").contains_key("next"), is_offered);
    }
}

#[test]
fn a_failed_upgrade_with_a_hook_is_one_burst_and_gets_no_guessed_rollback() {
    let hook = "/registry/configmaps/shop/hook";
    for encrypted in [Encrypted::Nothing, Encrypted::Secrets] {
        let mut example = Example::new(encrypted);
        example.record(2, "pending-upgrade");
        example.record(2, "pending-upgrade");
        example.put(hook, 0, Some("helm"));
        example.etcd.now_ms += 40_000;
        example.delete(hook);
        example.put(WEB, 1, Some("helm"));
        example.etcd.now_ms += 300_000;
        example.record(2, "failed");
        let found = example.run("list-changes");
        assert_eq!(found["next"], HELM_HISTORY);
        assert!(!found["output"].contains("juju run"), "{}", found["output"]);
    }
}

#[test]
fn a_failed_version_is_no_rollback_target_even_if_helm_supersedes_it() {
    for encrypted in [Encrypted::Nothing, Encrypted::Secrets] {
        let mut example = Example::new(encrypted);
        example.record(2, "pending-upgrade");
        example.record(2, "failed");
        if encrypted == Encrypted::Nothing {
            example.etcd.back_up();
        }
        example.record(3, "pending-rollback");
        example.put(WEB, 1, Some("helm"));
        example.record(2, "superseded");
        example.record(3, "failed");
        let found = example.run("list-changes");
        assert_says(&found, HELM_HISTORY);
        assert!(!found["output"].contains("helm rollback"), "{}", found["output"]);
    }
}

#[test]
fn a_crd_never_loses_a_version_in_which_objects_are_stored() {
    let mut example = Example::new(Encrypted::Secrets);
    let restore = |revision| format!("restore-keys key={CRD} revision={revision} overwrite=true");
    example.define(&["v1"], &["v1"]);
    example.define(&["v1", "v2"], &["v1"]);
    let harmless = example.run(&restore(6));
    assert!(harmless.contains_key("next") && !harmless["output"].contains("WARNING"));

    example.define(&["v1", "v2"], &["v1", "v2"]);
    for command in [&restore(6), "restore-keys revision=6 through=8 edits=true"] {
        assert_eq!(example.run(&format!("{command} confirm=true"))["changed"], "nothing");
    }
    assert_says(&example.run(&restore(7)), "will lose an entry of status.storedVersions");

    example.define(&["v2"], &["v2"]);
    let done = example.run(&format!("{} confirm=true", restore(7)));
    assert_says(
        &actions::run(&mut example.etcd, &done["undo"]),
        "the CRD from before the restore lacks a version in which objects are now stored",
    );

    example.etcd.commit(vec![etcd::put(CRD, "k8s:enc:".into(), 0)]);
    let unchecked = example.run(&restore(6));
    assert_says(&unchecked, "these CRDs are encrypted");
    assert!(!unchecked.contains_key("next"));
    let maybe_marked = example.run(&format!("restore-keys key={CRD} revision=6 through=latest"));
    assert_says(&maybe_marked, "an edit looks the same as a mark for deletion");
}

#[test]
fn an_overwritten_object_is_taken_back_after_a_status_update_but_not_after_an_edit() {
    for later_edits in [0, 2] {
        let mut example = Example::new(Encrypted::Secrets);
        example.put(WEB, 1, None);
        let edited = example.value(WEB);
        let done = example.run(&format!("restore-keys key={WEB} revision=5 overwrite=true confirm=true"));
        example.put(WEB, later_edits, None);
        actions::run(&mut example.etcd, &format!("{} confirm=true", done["undo"]));
        assert_eq!(example.value(WEB) == edited, later_edits == 0);
    }
}

#[test]
fn the_deletion_of_a_hook_is_routine_only_if_helm_deletes_it_after_use() {
    for (policy, is_offered) in
        [("before-hook-creation", true), ("before-hook-creation, hook-succeeded", false)]
    {
        let mut example = Example::new(Encrypted::Secrets);
        let key = "/registry/serviceaccounts/shop/hook";
        let annotation = field(12, [field(1, "helm.sh/hook-delete-policy"), field(2, policy)].concat());
        example.etcd.commit(vec![etcd::put(key, envelope("v1", "ServiceAccount", &field(1, annotation)), 0)]);
        example.delete(key);
        assert_eq!(example.run("list-changes").contains_key("next"), is_offered);
    }
}

#[test]
fn the_command_for_the_whole_deletion_still_reverts_the_selected_edits() {
    let mut example = Example::new(Encrypted::Secrets);
    example.put(WEB, 1, Some("kubectl"));
    example.delete(PRICES);
    example.delete(PASSWORD);
    let preview = example.run("restore-keys revision=5 through=7 edits=true");
    assert_eq!(example.confirm(&preview["whole-deletion"])["put"], "3");
}

#[test]
fn the_preview_warns_that_gitops_will_repeat_an_edit_or_a_prune() {
    for (tool, expected) in
        [("argocd-controller", true), ("kustomize-controller", true), ("kubectl-set", false)]
    {
        let mut example = Example::new(Encrypted::Nothing);
        let warns = |example: &mut Example| {
            let revision = example.etcd.revision() - 1;
            let preview = example.run(&format!("restore-keys revision={revision} through=latest edits=true"));
            preview["output"].contains(&format!("fix Git first:\n    {WEB}"))
        };
        example.put(WEB, 1, Some(tool));
        assert_eq!(warns(&mut example), expected, "{tool}");
        example.delete(WEB);
        assert_eq!(warns(&mut example), expected, "{tool}");
    }
}

#[test]
fn an_object_in_an_unknown_format_is_restored_with_a_warning() {
    const WIDGET: &str = "/registry/example.org/widgets/shop/one";
    const CBOR: &[u8] = b"\xd9\xd9\xf7\xa0";
    for (key, value, warns) in
        [(WIDGET, CBOR, true), (WIDGET, b"{", true), (WIDGET, b"{}", false), ("/app/one", CBOR, false)]
    {
        let mut example = Example::new(Encrypted::Nothing);
        example.etcd.commit(vec![etcd::put(key, value.to_vec(), 0)]);
        example.etcd.now_ms += 600_000;
        example.delete(key);
        let done = example.undo_next();
        assert_eq!(example.value(key), value);
        assert_eq!([done.contains_key("warning"), done["output"].contains("CBOR")], [warns; 2], "{done:?}");
    }
}

#[test]
fn a_burst_names_what_a_person_created_before_the_pods_and_each_key_once() {
    let mut example = Example::new(Encrypted::Nothing);
    let [service, endpoints] = ["specs", "endpoints"].map(|it| format!("/registry/services/{it}/shop/web"));
    let pods = ["a", "b"].map(|it| format!("/registry/pods/shop/web-1-{it}"));
    let keys = [WEB, &pods[0], &pods[1], &service, &endpoints];
    for key in keys {
        example.put(key, 0, None);
    }
    example.etcd.now_ms += 600_000;
    for key in keys {
        example.delete(key);
    }
    example.put(&endpoints, 0, None);
    example.delete(&endpoints);
    let expected = [WEB, &service, "/registry/pods/shop/{web-1-a, web-1-b}", &endpoints].join("\n    ");
    assert_says(&example.run("list-changes"), &format!("{expected}\n  juju run"));
}

#[test]
fn undo_names_the_overwritten_keys_that_it_skips() {
    let mut example = Example::new(Encrypted::Nothing);
    for value in ["good", "bad"] {
        example.etcd.commit(["/app/a", "/app/b", "/app/c"].map(|key| etcd::put(key, value.into(), 0)).into());
    }
    let revision = example.etcd.revision() - 1;
    let done =
        example.run(&format!("restore-keys prefix=/app/ revision={revision} overwrite=true confirm=true"));
    example.etcd.commit(vec![etcd::put("/app/b", "later".into(), 0)]);
    example.delete("/app/c");
    let undone = example.confirm(&done["undo"]);
    assert_says(&undone, "skipped (changed since the restore):\n    /app/b");
    assert_says(&undone, "skipped (deleted since the restore):\n    /app/c");
    assert_eq!([example.value("/app/a"), example.value("/app/b")], [&b"bad"[..], b"later"]);
}
