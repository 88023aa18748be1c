"""A consumer of etcd_client that keeps its own key."""

import json
import subprocess
from pathlib import Path

import ops
from dpcharmlibs.interfaces import (
    RequirerCommonModel,
    ResourceCreatedEvent,
    ResourceProviderModel,
    ResourceRequirerEventHandler,
)

HOME = Path("/var/lib/requirer")


def certificate(name: str) -> str:
    if not (HOME / "client.crt").exists():
        HOME.mkdir(exist_ok=True)
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout client.key -out client.crt"
        more = f"-subj /CN={name} -addext basicConstraints=critical,CA:false -addext extendedKeyUsage=clientAuth"
        subprocess.run(f"{new} {more}".split(), cwd=HOME, check=True, capture_output=True)
    return (HOME / "client.crt").read_text()


class Requirer(ops.CharmBase):
    def __init__(self, framework: ops.Framework) -> None:
        super().__init__(framework)
        self.prefix = f"/{self.app.name}/"
        if self.config["version"] == 0:
            framework.observe(self.on["etcd-client"].relation_created, self.ask_in_v0)
            framework.observe(self.on["etcd-client"].relation_changed, self.read_in_v0)
            return
        request = RequirerCommonModel(resource=self.prefix, mtls_cert=certificate(self.app.name))
        self.etcd = ResourceRequirerEventHandler(self, "etcd-client", [request], ResourceProviderModel)
        framework.observe(self.etcd.on.resource_created, self.created)

    def created(self, event: ResourceCreatedEvent[ResourceProviderModel]) -> None:
        told = event.response
        self.keep(str(told.username), str(told.uris), str(told.tls_ca), str(told.version))

    def ask_in_v0(self, event: ops.RelationCreatedEvent) -> None:
        secret = self.app.add_secret({"mtls-cert": certificate(self.app.name)})
        secret.grant(event.relation)
        wanted = json.dumps(["username", "password", "uris", "tls", "tls-ca"])
        event.relation.data[self.app].update(
            {"prefix": self.prefix, "secret-mtls": str(secret.id), "requested-secrets": wanted}
        )

    def read_in_v0(self, event: ops.RelationChangedEvent) -> None:
        bag = event.relation.data[event.app]
        if "secret-user" in bag:
            secrets = (self.model.get_secret(id=bag[key]) for key in ("secret-user", "secret-tls"))
            user, tls = (secret.get_content(refresh=True) for secret in secrets)
            assert "https://" + bag["endpoints"].replace(",", ",https://") == user["uris"]
            self.keep(user["username"], user["uris"], tls["tls-ca"], bag["version"])

    def keep(self, user: str, uris: str, ca: str, version: str) -> None:
        (HOME / "uris").write_text(uris)
        (HOME / "ca.crt").write_text(ca)
        self.unit.status = ops.ActiveStatus(f"User {user} of etcd {version}")


ops.main(Requirer)
