"""One model for the tests of a file, on whichever Juju $JUJU names."""

import os
import pathlib
import secrets
import shutil
import warnings
import zipfile
from collections.abc import Iterator

import jubilant
import pytest


@pytest.fixture(scope="session", autouse=True)
def charm(tmp_path_factory: pytest.TempPathFactory) -> Iterator[pathlib.Path]:
    """Replaces $ETCD_CHARM with a copy whose hooks check every cached response against Juju, and fail if it differs."""
    copy = pathlib.Path(shutil.copy(os.environ["ETCD_CHARM"], tmp_path_factory.mktemp("charm")))
    with zipfile.ZipFile(copy, "a") as archive:
        archive.writestr("verify-memory", "")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ETCD_CHARM", str(copy))
        yield copy


def report_outdated_responses(juju: jubilant.Juju) -> None:
    """Lists the differences between the cache and Juju, including those that fail no hook."""
    for line in juju.cli("debug-log", "--replay", "--no-tail", "--level", "WARNING").splitlines():
        if "the cached response to" in line:
            warnings.warn(line, stacklevel=1)


@pytest.fixture(scope="module")
def juju(request):
    # A cloud needs minutes for a new machine.
    juju = jubilant.Juju(cli_binary=os.environ["JUJU"], wait_timeout=15 * 60)
    model = f"etcd-test-{secrets.token_hex(4)}"
    config = {
        # A hook that fails must fail the test, not pass at its second try.
        "automatically-retry-hooks": False,
        # 1m is the shortest that Juju allows. Under Juju 4.0 no other hook tells units that a peer was removed.
        "update-status-hook-interval": getattr(request.module, "UPDATE_STATUS_INTERVAL", "1m"),
    }
    juju.add_model(model, config=config)
    try:
        # Juju 4 gives a new model no key, and scp needs one.
        if key := os.environ.get("JUJU_SSH_KEY"):
            juju.add_ssh_key(key)
        yield juju
        if request.session.testsfailed:
            print(juju.debug_log(limit=500))
        report_outdated_responses(juju)
    finally:
        juju.destroy_model(model, destroy_storage=True, force=True, no_wait=True)
