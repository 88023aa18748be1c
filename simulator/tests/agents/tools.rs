//! The hook tools, as a charm uses them.

use super::support::Lab;

#[test]
fn tools_answer_like_jujus_own() {
    let lab = Lab::new("3.6");
    lab.deploy("web", "2", &[]);
    let rows: &[(&str, &str)] = &[
        ("config-get word", "hello\n"),
        ("config-get number", "2e+06\n"),
        ("config-get --format json number", "2000000\n"),
        ("config-get nothing --format=json; echo $?", "null\n0\n"),
        ("config-get --all word; echo $?", "ERROR cannot use argument --all together with key \"word\"\n2\n"),
        ("relation-ids cluster --format json", "[\"cluster:0\"]\n"),
        ("relation-ids; echo $?", "ERROR no endpoint name specified\n2\n"),
        ("relation-list -r anything:0", "web/1\n"),
        ("relation-list -r 9; echo $?", "ERROR invalid value \"9\" for option -r: relation not found\n2\n"),
        ("relation-get -r 0; echo $?", "ERROR no unit or application specified\n2\n"),
        ("relation-get -r 0 nokey web/1 --format json", "null\n"),
        ("relation-get -r 0 - web; echo $?", "ERROR expected unit name, got application name \"web\"\n2\n"),
        ("is-leader --format json", "true\n"),
        ("state-get missing --format json", "\"\"\n"),
        ("state-get --format json", "null\n"),
        (
            "status-set error x; echo $?",
            "ERROR invalid status \"error\", expected one of [maintenance blocked waiting active]\n2\n",
        ),
        ("action-get; echo $?", "ERROR not running an action\n1\n"),
        ("echo \"[$JUJU_HOOK_NAME] [${JUJU_DISPATCH_PATH-unset}]\"", "[] [unset]\n"),
        ("test \"$JUJU_ACTION_TAG\" = \"action-${JUJU_ACTION_UUID:?}\"; echo $?", "0\n"),
        ("open-port 80; open-port 81; opened-ports", "80/tcp\n81/tcp\n"),
        ("close-port 80; opened-ports; exit 1", "81/tcp\n"),
        ("opened-ports", "80/tcp\n81/tcp\n"),
        ("network-get cluster --bind-address", "10.213.0.10\n"),
        ("network-get other; echo $?", "ERROR no network config found for binding \"other\"\n1\n"),
        ("echo 'k: 1.50' | relation-set -r 0 --file -; relation-get -r 0 k web/0", "1.50\n"),
        ("config-get word -o out; cat out", "hello\n"),
        ("env -u JUJU_CONTEXT_ID config-get; echo $?", "ERROR JUJU_CONTEXT_ID not set\n1\n"),
        ("JUJU_CONTEXT_ID=old config-get; echo $?", "ERROR bad request: wrong context ID; got \"old\"\n1\n"),
        ("secret-get; echo $?", "ERROR require either a secret URI or label\n2\n"),
        ("echo \"[${HOME-unset}] $PWD\"", "[unset] /var/lib/juju/agents/unit-web-0/charm\n"),
    ];
    for (script, expected) in rows {
        assert_eq!(lab.exec("web/0", script), *expected, "{script}");
    }
    assert_eq!(lab.exec("web/1", "relation-get -r 0 k web/0"), "1.50\n");
}

#[test]
fn a_hook_sees_its_own_writes_and_others_see_them_once_it_succeeds() {
    let lab = Lab::new("3.6");
    lab.deploy("web", "2", &[]);
    let script = "relation-set -r 0 a=1 b=2; relation-set -r 0 b=; relation-get -r 0 a web/0; relation-get -r 0 b web/0; exit 1";
    assert_eq!(lab.exec("web/0", script), "1\n");
    assert_eq!(lab.exec("web/1", "relation-get -r 0 a web/0"), "", "a failed run leaves nothing behind");
    assert_eq!(lab.exec("web/1", "relation-set -r 0 --app x=1"), "ERROR cannot write relation settings\n");
    lab.exec("web/0", "relation-set -r 0 --app x=1");
    assert_eq!(lab.exec("web/1", "relation-get -r 0 --app x web"), "1\n");
    for (unit, version) in [("web/0", "1.0"), ("web/1", "1.1"), ("web/0", "1.2")] {
        lab.exec(unit, &format!("application-version-set {version}"));
        assert_eq!(lab.status("applications.web.version"), version, "the latest, whichever unit has set it");
    }
}

#[test]
fn tools_databags_and_results_depend_on_the_juju_version() {
    for (version, leader_get, secrets, private, code) in [
        ("2.9", true, false, true, "Code"),
        ("3.6", true, true, true, "return-code"),
        ("4.0", false, true, false, "return-code"),
    ] {
        let lab = Lab::new(version);
        lab.deploy("web", "2", &[]);
        let has = |tool: &str| !lab.exec("web/0", &format!("command -v {tool}")).is_empty();
        assert_eq!(
            (has("leader-get"), has("secret-get"), has("unit-get")),
            (leader_get, secrets, true),
            "{version}"
        );
        let exec_action = if version == "2.9" { "juju-run\n" } else { "juju-exec\n" };
        assert_eq!(lab.exec("web/0", "echo $JUJU_ACTION_NAME"), exec_action, "{version}");
        let bag = lab.exec("web/0", "relation-get -r 0 - web/1");
        assert_eq!(bag.contains("private-address"), private, "{version}: {bag}");
        let results = lab.must(&["run", "web/0", "act", "--format", "json"]);
        assert!(results.contains(&format!("\"{code}\":")), "{version}: {results}");
        lab.exec("web/0", "relation-set -r 0 ingress-address=1.2.3.4");
        let written = lab.exec("web/1", "relation-get -r 0 ingress-address web/0") == "1.2.3.4\n";
        assert_eq!(written, private, "{version}");
        let told = lab.hooks("web/1").contains(&"leader-settings-changed".to_owned());
        assert_eq!(told, leader_get, "{version}");
    }
}

#[test]
fn the_command_names_of_juju_2_9_work_only_in_its_models() {
    for (version, code) in [("2.9", 0), ("3.6", 1)] {
        let lab = Lab::new(version);
        lab.deploy("web", "1", &[]);
        lab.deploy("reader", "1", &[]);
        assert_eq!(lab.run(&["add-relation", "web:site", "reader:feed"]).0, code, "{version}");
        assert_eq!(lab.run(&["run-action", "web/0", "act"]).0, code, "{version}");
    }
}

#[test]
fn an_action_runs_on_the_units_that_exist() {
    let lab = Lab::new("3.6");
    lab.deploy("web", "1", &[]);
    lab.hooks("web/0");
    let (code, _, stderr) = lab.run(&["run", "web/9", "web/0", "act"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(stderr.contains("Some actions could not be scheduled"), "{stderr}");
    assert_eq!(lab.hooks("web/0"), ["actions/act"]);
}

#[test]
fn actions_report_results_and_failure_messages() {
    let lab = Lab::new("3.6");
    lab.deploy("web", "1", &[]);
    lab.on("web/0", "act", "action-set size.is=$(action-get size) b=2; action-log half; action-fail 'not today'; echo out; echo err >&2");
    let result = lab.run(&["run", "web/0", "act", "--format", "json"]).1;
    for part in
        ["\"failed\"", "not today", "\"is\":\"3\"", "\"stdout\":\"out\\n\"", "\"stderr\":\"err\\n\"", "half"]
    {
        assert!(result.contains(part), "{part} is missing in {result}");
    }
    lab.on("web/0", "act", "action-fail lost; action-set kept=yes; exit 3");
    let result = lab.run(&["run", "web/0", "act", "--format", "json"]).1;
    assert!(
        result.contains("exit status 3") && result.contains("kept") && !result.contains("lost"),
        "{result}"
    );
    assert!(lab.run(&["run", "web/0", "nothing"]).2.contains("cannot run \"nothing\" action: not defined"));
}

#[test]
fn a_removal_and_an_update_of_one_secret_cancel_each_other() {
    for (version, refuses_new_secret) in [("3.6", false), ("4.0", true)] {
        let lab = Lab::new(version);
        lab.deploy("web", "1", &[]);
        let id = lab.exec("web/0", "secret-add key=first").trim().to_owned();
        let newest = || lab.exec("web/0", &format!("secret-get {id} key --peek"));
        let has_revision =
            |revision: &str| lab.run(&["show-secret", &id, "--reveal", "--revision", revision]).0 == 0;
        lab.exec("web/0", &format!("secret-set {id} key=second"));

        lab.exec("web/0", &format!("secret-remove {id} --revision 1; secret-set {id} key=third"));
        assert_eq!(newest(), "third\n", "{version}");
        assert!(has_revision("1"), "{version}");

        lab.exec("web/0", &format!("secret-set {id} key=lost; secret-remove {id} --revision 1"));
        assert_eq!(newest(), "third\n", "{version}");
        assert!(!has_revision("1"), "{version}");

        let (_, _, errors) = lab.run(&["exec", "--unit", "web/0", "secret-remove $(secret-add key=new)"]);
        assert_eq!(errors.contains("secret not found"), refuses_new_secret, "{version}: {errors}");
        assert_eq!(lab.exec("web/0", "secret-ids").lines().count(), 1, "{version}");
    }
}

#[test]
fn secrets_can_be_granted_updated_and_rotated() {
    let lab = Lab::new("3.6");
    lab.deploy("web", "1", &[]);
    lab.deploy("reader", "1", &[]);
    lab.must(&["integrate", "web:site", "reader:feed"]);
    lab.settle();
    let id = lab.exec("web/0", "secret-add --label door --rotate hourly key=old").trim().to_owned();
    assert!(id.starts_with(&lab.exec("web/0", "printf secret://$JUJU_MODEL_UUID/")), "{id}");
    assert!(lab.exec("reader/0", &format!("secret-get {id}")).starts_with("ERROR permission denied"));
    assert_eq!(lab.exec("web/0", &format!("secret-grant {id} -r site:2")), "");
    assert_eq!(lab.exec("reader/0", &format!("secret-get {id} key --format json")), "\"old\"\n");
    lab.hooks("web/0");
    lab.hooks("reader/0");
    lab.exec("web/0", &format!("secret-set {id} key=new"));
    lab.settle();
    assert_eq!(lab.hooks("reader/0"), ["secret-changed"]);
    assert_eq!(
        lab.exec("reader/0", &format!("secret-get {id} key; secret-get {id} key --peek")),
        "old\nnew\n"
    );
    // A refresh takes effect at once, so a failure of the same run does not undo it.
    let refreshed = lab.exec("reader/0", &format!("secret-get {id} key --refresh; exit 1"));
    assert!(refreshed.starts_with("new\n"), "{refreshed}");
    assert_eq!(lab.exec("reader/0", &format!("secret-get {id} key")), "new\n");
    lab.settle();
    assert_eq!(lab.hooks("web/0"), ["secret-remove"]);
    lab.must(&["lab", "advance-clock", "3601"]);
    lab.settle();
    assert_eq!(lab.hooks("web/0"), ["secret-rotate"]);
    assert!(
        lab.exec("web/0", "secret-info-get --label door --format json").contains("\"rotation\":\"hourly\"")
    );
}
