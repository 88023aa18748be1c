"""Faults for which Juju runs no hook. It runs no update-status during these tests either."""

import os
import re
import shlex
import shutil
import subprocess

import jubilant
import pytest

UPDATE_STATUS_INTERVAL = "60m"
HEALTHY = "Healthy with 3 known peers"
IS_SIMULATED = os.environ["JUJU"] == os.environ["JUJU_SIM"]
ETCDCTL = ". /etc/profile.d/etcd.sh; etcdctl --dial-timeout 2s --command-timeout 3s"
# The action is the charm's newest process. It is frozen once it has fenced the cluster and swapped the data.
FREEZE = """until compgen -G '/var/snap/etcd/current/member.before-restore-*'; do sleep 0.01; done
pkill -STOP -n -x dispatch && touch /run/frozen"""


def on_machine(juju, unit, line):
    """Runs a shell line as root, without the unit's agent."""
    return juju.ssh(unit, f"$(command -v sudo) bash -c {shlex.quote(line)}").strip()


def accepts_writes(juju, unit):
    return on_machine(juju, unit, f"{ETCDCTL} put written yes 2>/dev/null; true") == "OK"


def wait_healthy(juju):
    def is_healthy(status):
        messages = [unit.workload_status.message for unit in status.apps["etcd"].units.values()]
        return messages == [HEALTHY] * 3 and jubilant.all_agents_idle(status)

    return juju.wait(is_healthy, error=jubilant.any_error)


@pytest.fixture(scope="module")
def cluster(juju, charm):
    """The leader, and the other two units."""
    juju.deploy(charm, "etcd", base="ubuntu@24.04", num_units=3, config={"certificate_authority": "internal"})
    units = wait_healthy(juju).apps["etcd"].units
    return sorted(units, key=lambda name: not units[name].leader)


def test_the_loss_and_the_return_of_a_machine_show_in_the_status(juju, cluster):
    *others, lost = cluster
    status = juju.status()
    instance = status.machines[status.apps["etcd"].units[lost].machine].instance_id
    if IS_SIMULATED:
        lab = [juju.cli_binary, "--model", juju.model, "lab"]
        stop, start = [*lab, "kill-machine", lost], [*lab, "start-machine", lost]
    elif shutil.which("lxc"):
        stop, start = ["lxc", "stop", "--force", instance], ["lxc", "start", instance]
    else:
        pytest.skip("Juju cannot switch a machine on, so this test needs LXD's client")

    def is_reported(status):
        units = status.apps["etcd"].units
        return all(lost in units[name].workload_status.message for name in others)

    subprocess.run(stop, check=True)
    juju.wait(is_reported)
    subprocess.run(start, check=True)
    wait_healthy(juju)


@pytest.mark.parametrize("interruption", ["agent restart", "cancellation"])
def test_writes_resume_after_a_restore_is_killed(juju, cluster, interruption):
    leader, other, _ = cluster
    status = juju.status()
    if interruption == "cancellation" and status.model.version.startswith("4."):
        pytest.skip("Juju 4 cannot cancel a task that is running (domain/operation/state/task.go)")
    on_machine(juju, leader, f"{ETCDCTL} put kept yes")
    juju.run(leader, "create-backup", wait=600)
    watch = f"setsid timeout 600 bash -c {shlex.quote(FREEZE)} >/dev/null 2>&1 </dev/null &"
    on_machine(juju, leader, f"rm -f /run/frozen; {watch}")
    run = [juju.cli_binary, "run", "--model", juju.model, leader, "restore", "backup-id=latest", "--background"]
    started = subprocess.run(run, check=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
    juju.wait(lambda _: on_machine(juju, leader, "ls /run/frozen 2>/dev/null; true"), successes=1)
    assert not accepts_writes(juju, other), "the cluster is not fenced"

    if interruption == "cancellation":
        juju.cli("cancel-task", re.search(r"task (\d+)", started)[1])
    elif IS_SIMULATED:
        juju.cli("lab", "restart-agent", leader)
    else:
        machine = status.apps["etcd"].units[leader].machine
        on_machine(juju, leader, f"systemctl restart jujud-machine-{machine}")

    juju.wait(lambda _: accepts_writes(juju, other), successes=1)
    wait_healthy(juju)
    assert on_machine(juju, other, f"{ETCDCTL} get kept --print-value-only") == "yes"
    juju.run(leader, "remove-old-data", {"confirm": True})
