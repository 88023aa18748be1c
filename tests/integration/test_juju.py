"""Juju itself: the behavior and the error texts that the charm relies on, and that juju-sim must imitate.

Three units of a small shell charm share one machine. The tests do not depend on each other.
"""

import dataclasses
import re
import secrets
import zipfile

import jubilant
import pytest

UPDATE_STATUS_INTERVAL = "60m"

# Juju uses the first text if it can suggest a similar command.
UNKNOWN_COMMAND = "is not a juju command|unrecognized command"

CHARM_FILES = {
    "metadata.yaml": """\
name: probe
summary: Records its hooks
description: Writes a line to a file for each hook.
peers:
  ring: {interface: probes}
provides:
  site: {interface: pages}
requires:
  feed: {interface: pages}
resources:
  note: {type: file, filename: note.txt, description: Never uploaded}
""",
    "manifest.yaml": """\
bases:
  - {name: ubuntu, channel: "24.04", architectures: [amd64, arm64]}
""",
    "config.yaml": """\
options:
  word: {type: string, default: standard, description: Any word}
""",
    "actions.yaml": """\
nothing: {description: Does nothing}
""",
    "dispatch": """\
#!/bin/sh
set -eu
hook=${JUJU_DISPATCH_PATH#hooks/}
case $hook in
config-changed) detail=$(config-get word) ;;
secret-changed) detail=$JUJU_SECRET_LABEL ;;
secret-remove) detail="$JUJU_SECRET_LABEL $JUJU_SECRET_REVISION" ;;
ring-relation-changed) detail="$(relation-get marker) $(config-get word)" ;;
*) detail= ;;
esac
echo "$hook $detail" >>../hooks.log
status-set active
""",
}


@dataclasses.dataclass
class Unit:
    juju: jubilant.Juju
    name: str

    def run(self, script):
        """Runs a script in a hook context, and returns its output."""
        return self.juju.exec(f"set -e; {script}", unit=self.name).stdout.strip()

    def assert_fails(self, script, message, code=1):
        """Checks the exit status of a script, and that its standard error matches a regular expression."""
        with pytest.raises(jubilant.TaskError) as failure:
            self.run(script)
        assert re.search(message, failure.value.task.stderr), failure.value.task.stderr
        assert failure.value.task.return_code == code

    def relation(self, endpoint):
        return self.run(f"relation-ids {endpoint}")

    def hooks(self):
        return self.run("cat ../hooks.log").splitlines()

    def forget_hooks(self):
        self.run(": >../hooks.log")

    def wait_for_hook(self, start):
        """Waits until the unit has recorded a line that begins with this text."""
        wait(self.juju, lambda _: any(line.startswith(start) for line in self.hooks()))


def wait(juju, condition):
    juju.wait(condition, error=jubilant.any_error, delay=0.2, successes=1)


def run_pending_hooks(unit, peer):
    """Returns the unit's hooks once it has run all that were due, so that a test can assert the absence of one.

    An agent runs relation hooks only when no hook for options or secrets is due.
    """
    marker = secrets.token_hex(4)
    peer.run(f"relation-set -r {peer.relation('ring')} marker={marker}")
    unit.wait_for_hook(f"ring-relation-changed {marker}")
    return unit.hooks()


def revisions(juju, uri):
    return [entry.revision for entry in juju.show_secret(uri, revisions=True).revisions]


@pytest.fixture(scope="module")
def deployed(juju, tmp_path_factory):
    """The status of the model, once the units have joined their relations."""
    path = tmp_path_factory.mktemp("probe") / "probe.charm"
    with zipfile.ZipFile(path, "w") as archive:
        for name, text in CHARM_FILES.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = 0o100755 << 16
            archive.writestr(entry, text)
    juju.deploy(path, "probe")
    wait(juju, jubilant.all_active)
    juju.add_unit("probe", to="0")
    juju.deploy(path, "other", to="0")
    juju.integrate("probe:site", "other:feed")
    wait(juju, jubilant.all_active)
    for name in ("probe/0", "probe/1"):
        Unit(juju, name).wait_for_hook("ring-relation-joined")
        Unit(juju, name).wait_for_hook("site-relation-joined")
    return juju.status()


@pytest.fixture(scope="module")
def version(deployed):
    return tuple(int(number) for number in re.findall(r"\d+", deployed.model.version)[:3])


@pytest.fixture(scope="module")
def leader(juju, deployed):
    return next(Unit(juju, name) for name, unit in deployed.apps["probe"].units.items() if unit.leader)


@pytest.fixture(scope="module")
def peer(juju, deployed):
    return next(Unit(juju, name) for name, unit in deployed.apps["probe"].units.items() if not unit.leader)


def test_only_the_first_peek_pins_a_revision(leader, peer):
    uri = leader.run("secret-add --label peeked key=first")
    for unit in (leader, peer):
        assert unit.run("secret-get --label peeked --peek") == "key: first"

    leader.run(f"secret-set {uri} key=second")
    for unit in (leader, peer):
        assert unit.run("secret-get --label peeked --peek") == "key: second"
        assert unit.run("secret-get --label peeked") == "key: first"
        unit.wait_for_hook("secret-changed peeked")


def test_secret_remove_runs_once_the_leader_and_its_peer_have_refreshed(juju, leader, peer):
    uri = leader.run("secret-add --label refreshed key=first")
    for unit in (leader, peer):
        unit.run("secret-get --label refreshed --peek")
    leader.run(f"secret-set {uri} key=second")

    assert peer.run("secret-get --label refreshed --refresh") == "key: second"
    assert "secret-remove refreshed 1" not in run_pending_hooks(leader, peer)

    assert leader.run("secret-get --label refreshed --refresh") == "key: second"
    leader.wait_for_hook("secret-remove refreshed 1")
    assert "secret-remove refreshed 1" not in run_pending_hooks(peer, leader)

    leader.run(f"secret-remove {uri} --revision 1")
    wait(juju, lambda _: revisions(juju, uri) == [2])
    for unit in (leader, peer):
        assert unit.run("secret-get --label refreshed") == "key: second"


def test_the_leader_can_refresh_in_the_run_that_updates_the_secret(leader):
    uri = leader.run("secret-add --label updated key=first")
    leader.run("secret-get --label updated --peek")
    assert leader.run(f"secret-set {uri} key=second; secret-get --label updated --refresh") == "key: second"
    leader.wait_for_hook("secret-remove updated 1")


def test_a_unit_can_refresh_after_its_revision_was_removed(juju, leader, peer):
    uri = leader.run("secret-add --label pruned key=first")
    peer.run("secret-get --label pruned --peek")
    leader.run(f"secret-set {uri} key=second")
    leader.run(f"secret-remove {uri} --revision 1")
    wait(juju, lambda _: revisions(juju, uri) == [2])

    peer.assert_fails("secret-get --label pruned", "revision .* not found")
    assert peer.run("secret-get --label pruned --peek") == "key: second"
    assert peer.run("secret-get --label pruned --refresh") == "key: second"


def test_a_secret_that_was_not_granted_has_its_own_error(juju, version, peer):
    uri = juju.add_secret("private", {"key": "value"})
    message = "permission denied" if version < (4,) else f'"{peer.name}" is not allowed to read this secret'
    for flag in ("--peek", "--refresh"):
        peer.assert_fails(f"secret-get {uri} {flag}", message)

    juju.grant_secret(uri, "probe")
    assert peer.run(f"secret-get {uri} key --peek") == "value"


def test_a_removed_secret_is_not_found(juju, peer):
    uri = juju.add_secret("removed", {"key": "value"})
    juju.grant_secret(uri, "probe")
    peer.run(f"secret-get {uri} --refresh")
    juju.remove_secret(uri)
    wait(juju, lambda _: all(secret.name != "removed" for secret in juju.secrets()))

    for flag in ("--peek", "--refresh"):
        peer.assert_fails(f"secret-get {uri} {flag}", "secret .*not found")


def test_a_secret_id_is_twelve_bytes_in_base_32(leader):
    assert re.fullmatch(r"secret:.*\b[0-9a-v]{19}[0g]", leader.run("secret-add key=value"))
    leader.assert_fails("secret-get secret:9m4e2mr0ui3e8a215n4g", "not found")
    for uri in ("secret:9m4e2mr0ui3e8a215n4b", "secret:wm4e2mr0ui3e8a215n4g", "secret:name"):
        leader.assert_fails(f"secret-get {uri} --peek", f'secret URI "{uri}" not valid', code=2)


@pytest.mark.parametrize(
    "script",
    [
        "secret-get --label unknown --peek",
        "secret-info-get --label unknown",
        "secret-info-get secret:9m4e2mr0ui3e8a215n4g",
    ],
)
def test_an_unknown_secret_is_not_found(leader, script):
    leader.assert_fails(script, "not found")


def test_a_reset_option_can_be_read_even_if_no_hook_announces_it(juju, version, leader, peer):
    juju.config("probe", {"word": "custom"})
    leader.wait_for_hook("config-changed custom")
    leader.forget_hooks()

    juju.config("probe", reset="word")
    assert leader.run("config-get word") == "standard"
    hooks = run_pending_hooks(leader, peer)
    assert hooks[-1].endswith(" standard"), "a later hook reads the default"
    if not (4, 0) <= version < (4, 1):
        leader.wait_for_hook("config-changed standard")
    elif version <= (4, 0, 18):
        assert "config-changed standard" not in hooks
        juju.config("probe", {"word": "custom"})
        assert "config-changed custom" not in run_pending_hooks(leader, peer)


def test_setting_the_default_value_after_a_reset_runs_config_changed(juju, leader):
    juju.config("probe", {"word": "temporary"})
    leader.wait_for_hook("config-changed temporary")
    leader.forget_hooks()

    juju.config("probe", reset="word")
    juju.config("probe", {"word": "standard"})
    leader.wait_for_hook("config-changed standard")


def test_an_unknown_relation_is_not_found(leader):
    for script in ("relation-list -r ring:99", "relation-get -r ring:99 - probe/0"):
        leader.assert_fails(script, "relation not found", code=2)


def test_the_databag_of_an_unknown_unit_is_not_found(version, leader):
    message = 'unit "probe/9": settings not found' if version < (4,) else "relation unit not found"
    leader.assert_fails(f"relation-get -r {leader.relation('ring')} - probe/9", message)


def test_before_juju_4_only_the_leader_reads_its_applications_databag(version, leader, peer):
    relation = leader.relation("site")
    leader.run(f"relation-set -r {relation} --app key=value")
    script = f"relation-get -r {relation} --app key probe"
    assert leader.run(script) == "value"
    if version < (4,):
        peer.assert_fails(script, "permission denied")


def test_a_port_that_another_unit_has_opened_is_a_conflict(leader, peer):
    leader.run("open-port 2379/tcp")
    peer.assert_fails("open-port 2379/tcp", "port range conflicts with")


def test_a_resource_that_was_never_uploaded_is_an_error(leader):
    leader.assert_fails("resource-get note", "not found|not uploaded yet")


@pytest.mark.usefixtures("deployed")
def test_add_relation_is_not_a_command(juju):
    with pytest.raises(jubilant.CLIError, match=UNKNOWN_COMMAND):
        juju.cli("add-relation", "probe:feed", "other:site")


def test_wait_for_is_not_a_command_of_juju_4(juju, version):
    arguments = ("wait-for", "application", "--model", juju.model, "probe")
    if version < (4,):
        juju.cli(*arguments, include_model=False)
        return
    with pytest.raises(jubilant.CLIError, match=UNKNOWN_COMMAND):
        juju.cli(*arguments, include_model=False)


def test_an_action_on_an_unknown_unit_exits_with_0(juju, version):
    if version > (4, 0, 18):
        pytest.skip("this version is not known to have the defect")
    # jubilant raises CLIError for any other exit status.
    assert juju.cli("run", "probe/9", "nothing") == ""
    with pytest.raises(ValueError, match="failed to schedule any tasks"):
        juju.run("probe/9", "nothing")
