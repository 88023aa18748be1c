"""A pipeline that uses only the wait and the result keys of docs/how-to/automate.md.

Juju runs no update-status during the test, and nothing is polled: each effect must hold when the wait returns.
"""

import datetime
import os
import pathlib
import time

import jubilant
import pytest

UPDATE_STATUS_INTERVAL = "60m"
BASE = "ubuntu@24.04"
CHARMS = pathlib.Path(os.environ["TEST_CHARMS"])
# Longer than the hooks that begin a rotation, which would otherwise wait for the deadline themselves.
CA_CHANGE_DELAY_S = 45
UNITS = ["etcd/0", "etcd/1", "etcd/2"]


def documented_wait():
    page = pathlib.Path(__file__).parents[2] / "docs/how-to/automate.md"
    source = page.read_text().split("```python\n")[1].split("```")[0]
    names = {}
    exec(source, names)
    return names["wait"]


wait = documented_wait()


def shell(juju, unit, line):
    return juju.exec(f". /etc/profile.d/etcd.sh; {line}", unit=unit).stdout.strip()


def age(moment):
    return datetime.datetime.now(datetime.UTC) - datetime.datetime.fromisoformat(moment)


def wait_without_warning(juju: jubilant.Juju) -> None:
    messages = [unit.workload_status.message for unit in wait(juju).apps["etcd"].units.values()]
    assert messages == ["Healthy with 3 known peers"] * 3


def deploy_store(juju):
    """Returns the endpoint of a MinIO server with an empty bucket."""
    juju.deploy(CHARMS / "s3-server.charm", "s3", base=BASE, config={"bucket": "backups"})
    juju.wait(lambda status: jubilant.all_blocked(status, "s3"))
    juju.scp(os.environ["MINIO"], "s3/0:minio")
    juju.config("s3", {"program": "/home/ubuntu/minio"})
    status = juju.wait(lambda status: jubilant.all_active(status, "s3"))
    return status.apps["s3"].units["s3/0"].workload_status.message


def deploy(juju):
    config = {"certificate_authority": "internal", "channel": "3.6/stable"}
    juju.deploy(pathlib.Path(os.environ["ETCD_CHARM"]), "etcd", base=BASE, num_units=3, config=config)
    assert wait(juju).apps["etcd"].app_status.current == "active"
    assert shell(juju, "etcd/0", "etcdctl member list | grep -c ', started, .*, false$'") == "3"


def change_an_option(juju):
    juju.config("etcd", {"quota_backend_bytes": 3 << 30})
    wait(juju)
    metric = "curl -s --noproxy '*' http://127.0.0.1:2381/metrics | sed -n 's/^etcd_server_quota_backend_bytes //p'"
    assert [float(shell(juju, unit, metric)) for unit in UNITS] == [3 << 30] * 3


def add_a_store_with_a_wrong_key(juju):
    config = {"bucket": "backups", "endpoint": deploy_store(juju), "access-key": "test-access-key"}
    juju.deploy(CHARMS / "s3-integrator.charm", base=BASE, config=config | {"secret-key": "mistyped"})
    juju.integrate("etcd", "s3-integrator")
    with pytest.raises(jubilant.WaitError):
        wait(juju)
    etcd = juju.status().apps["etcd"]
    assert etcd.app_status.current == "blocked"
    assert all("rejects the credentials" in unit.workload_status.message for unit in etcd.units.values())
    backups = juju.run("etcd/leader", "health").results["backups"]
    assert backups["state"] != "ok"
    assert not backups.keys() & {"last-backup-time", "log-lag-seconds"}
    assert int(juju.run("etcd/leader", "checkup").results["not-ok"]) > 0


def correct_the_key(juju):
    juju.config("s3-integrator", {"secret-key": "test-secret-key"})
    wait_without_warning(juju)
    for unit in UNITS:
        assert juju.run(unit, "list-backups").results["output"]


def back_up(juju):
    shell(juju, "etcd/0", "etcdctl put /order before")
    backup = juju.run("etcd/leader", "create-backup", wait=1800).results["backup"]
    listed = juju.run("etcd/leader", "list-backups").results
    assert listed["newest-backup"]["revision"] == backup["revision"]
    assert int(listed["range"]["from-revision"]) <= int(backup["revision"]) <= int(listed["range"]["to-revision"])
    assert age(listed["newest-backup"]["time"]) < datetime.timedelta(minutes=10)
    return listed["newest-backup"]["id"]


def restore(juju, backup_id):
    shell(juju, "etcd/0", "etcdctl put /order after")
    leader = next(name for name, unit in juju.status().apps["etcd"].units.items() if unit.leader)
    restored = juju.run(leader, "restore", {"backup-id": backup_id}, wait=1800).results["restore"]
    wait_without_warning(juju)
    assert [shell(juju, unit, "etcdctl get /order --print-value-only") for unit in UNITS] == ["before"] * 3
    assert "snap" in shell(juju, leader, f"ls {restored['old-data']}").split()


def add_a_name(juju: jubilant.Juju) -> None:
    juju.config("etcd", {"extra_sans": "etcd.example.com"})
    wait_without_warning(juju)
    names = "openssl x509 -in /var/snap/etcd/common/server.crt -noout -ext subjectAltName"
    assert all("DNS:etcd.example.com" in shell(juju, unit, names) for unit in UNITS)


def rotate_the_cas(juju: jubilant.Juju) -> None:
    """The named client gets a deadline, after which only a woken run can continue."""
    juju.config("etcd", {"ca_change_delay": f"{CA_CHANGE_DELAY_S}s"})
    juju.run("etcd/leader", "package-client-credentials", {"name": "alice"})
    wait(juju)
    old_ca = shell(juju, "etcd/0", "cat /var/snap/etcd/common/ca.crt")
    begun = time.monotonic()
    juju.run("etcd/leader", "rotate-ca", {"confirm": True}, wait=600)
    wait_without_warning(juju)
    assert time.monotonic() - begun > CA_CHANGE_DELAY_S
    assert all(old_ca not in shell(juju, unit, "cat /var/snap/etcd/common/ca.crt") for unit in UNITS)


def test_each_change_is_done_when_the_wait_returns(juju):
    deploy(juju)
    change_an_option(juju)
    add_a_store_with_a_wrong_key(juju)
    correct_the_key(juju)
    restore(juju, back_up(juju))
    add_a_name(juju)
    rotate_the_cas(juju)
