"""One model for the tests of a file, on whichever Juju $JUJU names."""

import os
import secrets

import jubilant
import pytest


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
    finally:
        juju.destroy_model(model, destroy_storage=True, force=True, no_wait=True)
