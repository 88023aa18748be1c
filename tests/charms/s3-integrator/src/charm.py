"""Publishes its options on the s3 interface, as track 1 or 2 of s3-integrator does."""

import base64
import json
import re
from typing import Any

import ops
from object_storage import S3Provider

ENDPOINT = "s3-credentials"
PLAIN_OPTIONS = ("endpoint", "bucket", "path", "region", "access-key", "secret-key", "s3-uri-style")
CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)
BUCKET = re.compile(r"[a-z0-9][a-z0-9-]{1,61}[a-z0-9]")


class Integrator(ops.CharmBase):
    def __init__(self, framework: ops.Framework) -> None:
        super().__init__(framework)
        framework.observe(self.on.config_changed, self.publish)
        if self.config["track"] == 1:
            framework.observe(self.on[ENDPOINT].relation_changed, self.publish)
        else:
            self.provider = S3Provider(self, ENDPOINT)
            framework.observe(self.provider.on.storage_connection_info_requested, self.publish)

    def publish(self, _: ops.EventBase) -> None:
        missing = [name for name in ("access-key", "secret-key") if not self.config[name]]
        if missing:
            self.unit.status = ops.BlockedStatus(f"Missing options: {', '.join(missing)}")
            return
        self.unit.status = ops.ActiveStatus()
        # An empty value removes its key from the databag.
        settings: dict[str, Any] = {name: self.config[name] for name in PLAIN_OPTIONS}
        chain = base64.b64decode(str(self.config["tls-ca-chain"])).decode()
        settings["tls-ca-chain"] = CERTIFICATE.findall(chain) or ""
        answer = self.answer_as_track_1 if self.config["track"] == 1 else self.answer_as_track_2
        for relation in self.model.relations[ENDPOINT]:
            answer(relation, dict(settings))

    def answer_as_track_1(self, relation: ops.Relation, settings: dict[str, Any]) -> None:
        """Its library is not on PyPI. It waits for a bucket's name, and keeps a copy of the request in `data`."""
        request = {key: value for key, value in relation.data[relation.app].items() if key != "data"}
        relation.data[self.app]["data"] = json.dumps(request)
        if "bucket" not in request:
            return
        settings["bucket"] = settings["bucket"] or request["bucket"]
        settings["tls-ca-chain"] = settings["tls-ca-chain"] and json.dumps(settings["tls-ca-chain"])
        relation.data[self.app].update(settings)

    def answer_as_track_2(self, relation: ops.Relation, settings: dict[str, Any]) -> None:
        if not self.provider.is_protocol_ready(relation):
            return
        request = self.provider.fetch_relation_data([relation.id])[relation.id]
        for name in ("bucket", "path"):
            settings[name] = settings[name] or request.get(name, "")
        if settings["bucket"] and not BUCKET.fullmatch(settings["bucket"]):
            self.unit.status = ops.BlockedStatus(f"Invalid bucket name: {settings['bucket']}")
            return
        # The library's annotation says str, but it passes the id on as the number that it is.
        self.provider.set_storage_connection_info(relation.id, settings)  # type: ignore[arg-type]


ops.main(Integrator)
