"""juju-sim answers jubilant as Juju does. scripts/integration runs this, as root."""

import datetime
import json
import os
import pathlib
import time
import zipfile

import jubilant
import pytest

RECORDER = pathlib.Path(__file__).parent.parent / "charms/recorder"


@pytest.fixture(scope="module")
def charm(tmp_path_factory):
    path = tmp_path_factory.mktemp("charm") / "recorder.charm"
    with zipfile.ZipFile(path, "w") as archive:
        for file in RECORDER.iterdir():
            archive.write(file, file.name)
    return path


@pytest.fixture(scope="module")
def juju(charm, tmp_path_factory):
    """The applications web and reader. `temp_model` knows only the name juju."""
    folder = tmp_path_factory.mktemp("bin")
    (folder / "juju").symlink_to(os.environ["JUJU_SIM"])
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(folder), prepend=os.pathsep)
        with jubilant.temp_model(config={"automatically-retry-hooks": False}) as juju:
            juju.deploy(charm, "web", constraints={"mem": "1G", "cores": 1})
            juju.deploy(charm, "reader")
            settle(juju)
            yield juju


def settle(juju):
    juju.cli("lab", "wait", "--idle", "--timeout", "60s")


def on(juju, unit, name, script):
    """Makes a hook or action of the recorder run a script."""
    juju.exec("sh", "-c", f'echo "$0" > /root/on-{name}', script, unit=unit)


def hooks(juju, unit):
    """The hooks that have run since the last call."""
    settle(juju)
    return juju.exec("cat /var/log/hooks; : > /var/log/hooks", unit=unit).stdout.splitlines()


def test_the_model_and_its_version_are_described(juju):
    model, version = juju.show_model(), juju.version()
    assert (model.short_name, model.model_type, set(model.machines)) == (juju.model, "iaas", {"0", "1"})
    assert model.model_uuid == juju.exec("printenv JUJU_MODEL_UUID", unit="web/0").stdout.strip()
    assert f"{version.major}.{version.minor}" == os.environ["JUJU_SIM_JUJU_VERSION"]
    assert ".".join(map(str, version.tuple)) == model.agent_version
    assert juju.model_config() == {"automatically-retry-hooks": False, "update-status-hook-interval": "5m"}


@pytest.mark.parametrize("target", [{"unit": "web/leader"}, {"machine": 0}])
def test_a_command_is_a_task(juju, target):
    task = juju.exec("echo", "a  b", **target)
    assert (task.status, task.stdout, task.stderr) == ("completed", "a  b\n", "")
    assert json.loads(juju.cli("show-task", task.id, "--format", "json"))["results"]["stdout"] == "a  b\n"
    with pytest.raises(jubilant.TaskError) as failure:
        juju.exec("echo no >&2; exit 3", **target)
    assert (failure.value.task.return_code, failure.value.task.stderr) == (3, "no\n")
    with pytest.raises(TimeoutError):
        juju.exec("sleep 30", wait=0.001, **target)


def test_only_a_unit_has_hook_tools(juju):
    assert juju.exec("is-leader", unit="web/0").stdout == "True\n"
    with pytest.raises(jubilant.TaskError, match="not found"):
        juju.exec("is-leader", machine=0)


def test_wrong_names_are_told_from_failures(juju):
    with pytest.raises(ValueError, match="web/7"):
        juju.exec("true", unit="web/7")
    with pytest.raises(jubilant.CLIError, match="machine 7 not found"):
        juju.exec("true", machine=7)
    with pytest.raises(ValueError, match="web/7"):
        juju.run("web/7", "act")
    with pytest.raises(ValueError, match="not defined"):
        juju.run("web/0", "rest")


def test_an_action_is_waited_for_as_long_as_asked(juju):
    on(juju, "web/0", "act", "until [ -e /root/go ]; do sleep 0.05; done; action-set size=$(action-get size)")
    with pytest.raises(TimeoutError):
        juju.run("web/0", "act", wait=0.05)
    juju.ssh("web/0", "touch /root/go")
    assert juju.run("web/0", "act", {"size": 5}, wait=60).results == {"size": "5"}


def test_the_log_is_limited_and_filtered(juju):
    juju.exec("for n in $(seq 20); do juju-log line $n; done", unit="web/0")
    assert [line.split()[-1] for line in juju.debug_log(limit=2).splitlines()] == ["19", "20"]
    assert " line 1\n" in juju.debug_log()
    lines = juju.cli("debug-log", "--include", "reader", "--limit", "0").splitlines()
    assert {line.split(":")[0] for line in lines} == {"unit-reader-0"}


def test_machines_are_entered_by_number_and_as_a_user(juju, tmp_path):
    assert juju.ssh(0, "id -un", user="ubuntu", host_key_checks=False) == "ubuntu\n"
    with pytest.raises(jubilant.CLIError, match="nobody-here"):
        juju.ssh(0, "true", user="nobody-here")
    (tmp_path / "folder").mkdir()
    (tmp_path / "folder/file").write_text("text")
    juju.scp(tmp_path / "folder", "ubuntu@0:", host_key_checks=False, scp_options=["-r"])
    assert juju.ssh("web/0", "stat -c %U folder/file") == "ubuntu\n"
    juju.scp("web/0:folder", tmp_path / "back", scp_options=["-r"])
    assert (tmp_path / "back/file").read_text() == "text"
    with pytest.raises(jubilant.CLIError, match="no option but -r"):
        juju.scp("web/0:folder", tmp_path, scp_options=["-3"])


def test_a_refresh_sets_options_with_the_charm_or_does_nothing(juju, charm):
    with pytest.raises(jubilant.CLIError, match="unknown option"):
        juju.refresh("web", path=charm, config={"colour": "red"})
    assert juju.status().apps["web"].charm_rev == 0
    hooks(juju, "web/0")
    juju.refresh("web", path=charm, config={"word": "new"}, force=True, trust=True)
    assert hooks(juju, "web/0")[:2] == ["upgrade-charm", "config-changed"]
    assert (juju.config("web")["word"], juju.config("web", app_config=True)["trust"]) == ("new", True)


def test_goal_state_has_the_times_that_ops_parses(juju):
    since = json.loads(juju.exec("goal-state --format json", unit="web/0").stdout)["units"]["web/0"]["since"]
    assert abs(datetime.datetime.strptime(since, "%Y-%m-%d %H:%M:%S%z").timestamp() - time.time()) < 3600


def test_a_user_secret_is_granted_updated_and_removed(juju):
    def read(flags=""):
        return juju.exec(f"secret-get {uri} password {flags} 2>&1 || true", unit="reader/0").stdout.strip()

    def revisions():
        return [revision.revision for revision in juju.show_secret("login", revisions=True).revisions]

    refusals = ("permission denied", "is not allowed to read this secret")
    uri = juju.add_secret("login", {"password": "first"}, info="for tests")
    assert read().endswith(refusals)
    juju.grant_secret("login", ["reader", "web"])
    assert read() == "first"
    assert [access.target for access in juju.show_secret(uri).access] == ["application-reader", "application-web"]
    for unit in ("reader/0", "web/0"):
        hooks(juju, unit)

    juju.update_secret(uri, {"password": "first"})
    assert (hooks(juju, "reader/0"), revisions()) == ([], [1])
    juju.update_secret(uri, {"password": "second"}, auto_prune=True)
    # Only those who have read it are told.
    assert (hooks(juju, "reader/0"), hooks(juju, "web/0")) == (["secret-changed"], [])
    assert (read(), read("--peek"), revisions()) == ("first", "second", [1, 2])
    assert juju.show_secret(uri, reveal=True, revision=1).content == {"password": "first"}
    assert (read("--refresh"), revisions()) == ("second", [2])
    [listed] = juju.secrets()
    assert (listed.uri, listed.name, listed.owner, listed.description) == (uri, "login", "<model>", "for tests")
    assert listed.created.year > 2000

    juju.cli("revoke-secret", "login", "reader")
    assert read().endswith(refusals)
    juju.remove_secret("login")
    assert (read().endswith("not found"), juju.secrets()) == (True, [])


def test_wrong_requests_about_secrets_change_nothing(juju):
    own = juju.exec("secret-add --label own token=x", unit="web/0").stdout.strip()
    uri = juju.add_secret("taken", {"token": "one"})
    juju.update_secret(uri, {"token": "two"})
    for words, error in [
        (["add-secret", "taken", "token=x"], "already exists"),
        (["add-secret", "other"], "missing secret value"),
        (["add-secret", "other", "A=x"], "not valid"),
        (["add-secret", "other", "token#file=/nowhere"], "cannot read /nowhere"),
        (["grant-secret", "taken", "web,nobody"], 'application "nobody" not found'),
        (["remove-secret", "taken", "--revision", "3"], "not found"),
        (["remove-secret", own], "belongs to a charm"),
        (["show-secret", "other"], 'secret "other" not found'),
    ]:
        with pytest.raises(jubilant.CLIError, match=error):
            juju.cli(*words)
    assert [secret.label for secret in juju.secrets(owner="application-web")] == ["own"]
    juju.remove_secret(uri, revision=1)
    shown = juju.show_secret(uri, revisions=True)
    assert (len(juju.secrets()), shown.access, [row.revision for row in shown.revisions]) == (2, None, [2])


def test_only_force_removes_a_relation_from_a_failed_unit(juju):
    juju.integrate("web:site", "reader:feed")
    settle(juju)
    on(juju, "reader/0", "config-changed", "exit 1")
    juju.config("reader", {"word": "other"})
    juju.wait(jubilant.any_error, delay=0.1, successes=1)
    juju.remove_relation("web:site", "reader:feed")
    juju.cli("lab", "wait", "web", "--idle")
    assert "feed" in juju.status().apps["reader"].relations
    juju.remove_relation("web:site", "reader:feed", force=True)
    assert "feed" not in juju.status().apps["reader"].relations
    juju.cli("resolved", "--no-retry", "reader/0")
    settle(juju)
