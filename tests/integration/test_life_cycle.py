"""The life of one cluster, from its deployment to its removal. Each test starts where the one before it ended.

A client on a machine of its own uses etcd with nothing but what the relation gave it. Every test ends by checking that
each member has exactly what the client has written.
"""

import base64
import datetime
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import tarfile
import tempfile
import zipfile

import jubilant
import pytest

BASE = "ubuntu@24.04"
BINARIES = pathlib.Path(os.environ["ETCD_BINARIES"])
# Where the consumer charm stores what it is given.
GIVEN = "/var/lib/consumer"


class Client:
    """etcdctl on the consumer's machine, and the writes that etcd has acknowledged to it."""

    def __init__(self, juju):
        self.juju = juju
        self.written = {}

    def shell(self, line):
        return self.juju.exec(f"cd {GIVEN} && {line}", unit="consumer/0").stdout

    def endpoints(self):
        return self.shell("cat endpoints").strip().split(",")

    def etcdctl(self, endpoints, command):
        credentials = "--cacert ca.crt --cert client.crt --key client.key --command-timeout 30s"
        return self.shell(f"/home/ubuntu/etcdctl --endpoints {endpoints} {credentials} {command}")

    def write(self, key):
        value = os.urandom(8).hex()
        self.etcdctl(",".join(self.endpoints()), f"put /test/{key} {value}")
        self.written[f"/test/{key}"] = value

    def read(self, endpoint):
        answer = json.loads(self.etcdctl(endpoint, "get /test/ --prefix --write-out json"))
        return dict(
            (base64.b64decode(pair["key"]).decode(), base64.b64decode(pair["value"]).decode())
            for pair in answer.get("kvs", [])
        )

    def is_served_what_it_wrote(self):
        try:
            return all(self.read(endpoint) == self.written for endpoint in self.endpoints())
        except jubilant.TaskError:
            return False

    def check(self, members, key):
        """Waits until it knows this many members, writes a key, and reads everything from each member."""
        wait(self.juju, lambda _: len(self.endpoints()) == members)
        self.write(key)
        for endpoint in self.endpoints():
            assert self.read(endpoint) == self.written, endpoint


@pytest.fixture(scope="module")
def client(juju):
    return Client(juju)


def wait(juju, condition):
    """Waits until all agents are idle and the condition holds."""
    return juju.wait(
        lambda status: jubilant.all_agents_idle(status) and condition(status), error=jubilant.any_error, delay=0.5
    )


def wait_healthy(juju, members, also=lambda _: True):
    def is_healthy(status):
        messages = [unit.workload_status.message for unit in status.apps["etcd"].units.values()]
        expected = f"Healthy with {members} known peer"
        return len(messages) == members and all(message.startswith(expected) for message in messages)

    def are_active(status):
        # The applications on the other endpoints may keep waiting, or never set a status.
        return jubilant.all_active(status, *(status.apps.keys() & {"etcd", "consumer"}))

    return wait(juju, lambda status: are_active(status) and is_healthy(status) and also(status))


def leader(juju):
    return next(name for name, unit in juju.status().apps["etcd"].units.items() if unit.leader)


def test_one_unit_serves_with_its_own_authority(juju, charm):
    juju.deploy(charm, "etcd", base=BASE, config={"certificate_authority": "internal", "channel": "3.4/stable"})
    etcd = wait_healthy(juju, 1).apps["etcd"]
    assert etcd.version.startswith("3.4.")
    assert "2379/tcp" in etcd.units["etcd/0"].open_ports
    assert juju.run("etcd/leader", "health").results


def test_a_related_client_writes(juju, client):
    juju.deploy(pathlib.Path(os.environ["TEST_CHARMS"], "consumer.charm"), base=BASE)
    juju.integrate("consumer:db", "etcd:db")
    wait_healthy(juju, 1)
    # This one is linked statically.
    juju.scp(BINARIES / "3.6/etcdctl", "consumer/0:etcdctl")
    client.check(1, "first")
    assert client.endpoints()[0].startswith("https://")


def test_new_units_join_and_get_the_data(juju, client):
    juju.add_unit("etcd", num_units=2)
    wait_healthy(juju, 3)
    client.check(3, "scaled")


def test_every_unit_verifies_its_cache(juju: jubilant.Juju) -> None:
    for unit in juju.status().apps["etcd"].units:
        assert "verify-memory" in juju.exec("ls", unit=unit).stdout.split(), unit


@pytest.mark.parametrize("command", ["hooks/update-status", "JUJU_DISPATCH_PATH=hooks/update-status ./dispatch"])
def test_exec_runs_update_status(juju: jubilant.Juju, command: str) -> None:
    # No regular hook can run within one command, so only this hook can have put the script and the status back.
    script = "/usr/local/bin/etcdctl"
    line = f"rm {script} && status-set maintenance outdated && {command} >/dev/null && ls {script} && status-get"
    assert juju.exec(line, unit="etcd/1").stdout.split() == [script, "active"]


def test_an_action_reads_a_boolean_and_a_number(juju: jubilant.Juju) -> None:
    unit = leader(juju)
    parameters = {"name": "gateway", "days": 30, "password-login": True}
    path = juju.run(unit, "package-client-credentials", parameters).results["path"]
    show = f"tar xzOf {path} client.crt | openssl x509 -noout -subject -enddate"
    subject, end = juju.exec(show, unit=unit).stdout.splitlines()
    assert "CN" not in subject, "a certificate for a password login has no common name"
    expiry = datetime.datetime.strptime(end, "notAfter=%b %d %H:%M:%S %Y GMT").replace(tzinfo=datetime.timezone.utc)
    assert round((expiry - datetime.datetime.now(datetime.timezone.utc)) / datetime.timedelta(days=1)) == 30


def test_a_new_port_reaches_members_and_client(juju, client):
    juju.config("etcd", {"port": 2479})
    status = wait_healthy(juju, 3, lambda _: all(url.endswith(":2479") for url in client.endpoints()))
    for unit in status.apps["etcd"].units.values():
        assert "2479/tcp" in unit.open_ports
        assert "2379/tcp" not in unit.open_ports
    client.check(3, "configured")


def test_a_reset_option_takes_effect_by_the_next_update_status(juju: jubilant.Juju, client: Client) -> None:
    """Juju 4.0 runs no hook for the reset itself."""
    juju.config("etcd", reset="port")
    wait_healthy(juju, 3, lambda _: all(url.endswith(":2379") for url in client.endpoints()))
    client.check(3, "reset")


def test_a_restore_returns_to_the_snapshot(juju, client, tmp_path):
    unit = leader(juju)
    saved = juju.run(unit, "snapshot", wait=300).results["snapshot"]
    copy = tmp_path / "snapshot.tar.gz"
    juju.scp(f"{unit}:{saved['path']}", copy)
    assert hashlib.sha256(copy.read_bytes()).hexdigest() == saved["sha256"]
    in_snapshot = dict(client.written)
    client.write("first")
    client.write("after-the-snapshot")

    # Juju's snap reads files only below the home directory, where pytest's are not; jubilant has no call for this.
    with tempfile.TemporaryDirectory(prefix="etcd-test-", dir=pathlib.Path.home()) as folder:
        juju.cli("attach-resource", "etcd", f"snapshot={shutil.copy(copy, folder)}")
    juju.run(unit, "restore", wait=600)
    client.written = in_snapshot
    wait_healthy(juju, 3, lambda _: client.is_served_what_it_wrote())
    client.check(3, "restored")


def test_members_upgrade_to_a_release_of_the_next_version(juju, client, tmp_path):
    # Unlike the distribution's 3.5, this patch enforces prefixes, which the consumer on etcd-client needs later.
    snap = pathlib.Path(os.environ["JUJU_SIM_SNAPS"], "etcd/3.5/candidate.snap")
    subprocess.run(["unsquashfs", "-no-progress", "-no-xattrs", "-dest", tmp_path / "snap", snap], check=True)
    release = tmp_path / "etcd-v3.5.tar.gz"
    with tarfile.open(release, "w:gz", compresslevel=1) as archive:
        archive.add(tmp_path / "snap/bin", "etcd-v3.5")
    for unit in juju.status().apps["etcd"].units:
        juju.scp(release, f"{unit}:{release.name}")
    checksum = hashlib.sha256(release.read_bytes()).hexdigest()
    juju.config("etcd", {"bin-source": f"/home/ubuntu/{release.name}", "source-sum": checksum})
    wait_healthy(juju, 3, lambda status: status.apps["etcd"].version.startswith("3.5."))
    members = json.loads(client.etcdctl(",".join(client.endpoints()), "endpoint status --write-out json"))
    assert [member["Status"]["version"][:4] for member in members] == ["3.5."] * 3
    client.check(3, "upgraded")


def test_a_refresh_restarts_no_member(juju, client, charm, tmp_path):
    def processes():
        command = "systemctl show -p MainPID --value snap.etcd.etcd"
        return {unit: juju.exec(command, unit=unit).stdout for unit in juju.status().apps["etcd"].units}

    def has_new_charm(unit):
        return juju.exec("test -e refreshed && echo yes || true", unit=unit).stdout == "yes\n"

    before = processes()
    with zipfile.ZipFile(shutil.copy(charm, tmp_path), "a") as archive:
        archive.writestr("refreshed", "")
    juju.refresh("etcd", path=tmp_path / charm.name)
    wait_healthy(juju, 3, lambda _: all(has_new_charm(unit) for unit in before))
    assert processes() == before
    client.check(3, "refreshed")


@pytest.mark.parametrize(
    ("endpoint", "other_charm", "published", "options"),
    [
        ("proxy", "consumer", "client_cert", {}),
        ("prometheus", "prometheus", "request_", {}),
        ("grafana", "grafana", "request_", {}),
        ("cos-agent", "collector", "metrics_scrape_jobs", {}),
        ("nrpe-external-master", "nrpe", "monitors", {}),
        ("s3-credentials", "s3-integrator", "bucket", {}),
        ("azure-storage-credentials", "azure-storage-integrator", "container", {}),
        ("etcd-client", "requirer", "endpoints", {"client_access": "by_role"}),
        ("certificates", "authority", "signing_request", {"certificate_authority": "relation", "ca_change_delay": "0"}),
    ],
)
def test_each_other_endpoint_can_be_related(juju, client, endpoint, other_charm, published, options):
    def databags():
        get = f"relation-get -r $(relation-ids {endpoint})"
        return juju.exec(f"{get} - $JUJU_UNIT_NAME && {get} --app - etcd || true", unit=leader(juju)).stdout

    other = f"for-{endpoint}"
    # Subordinates cannot be placed, and two consumers would share their files on one machine.
    needs_own_place = other_charm in ("collector", "nrpe", "consumer")
    machine = None if needs_own_place else juju.status().apps["consumer"].units["consumer/0"].machine
    config = {"program": "/bin/true"} if other_charm == "collector" else None
    package = pathlib.Path(os.environ["TEST_CHARMS"], f"{other_charm}.charm")
    juju.deploy(package, other, base=BASE, to=machine, config=config)
    juju.integrate(f"etcd:{endpoint}", other)
    if options:
        juju.config("etcd", options)
    wait(juju, lambda _: published in databags())
    if other_charm.endswith("-integrator"):
        # The integrators have no store, and the charm accepts only one of them.
        juju.remove_application(other)
    wait_healthy(juju, 3)
    client.check(3, endpoint)


def test_the_leader_leaves_and_the_others_go_on(juju, client):
    juju.remove_unit(leader(juju))
    wait_healthy(juju, 2)
    client.check(2, "shrunk")
    assert len(json.loads(client.etcdctl(client.endpoints()[0], "member list --write-out json"))["members"]) == 2


def test_the_application_is_removed_without_force(juju):
    juju.remove_application("etcd", destroy_storage=True)
    status = wait(juju, lambda status: "etcd" not in status.apps)
    assert not status.apps["consumer"].relations
