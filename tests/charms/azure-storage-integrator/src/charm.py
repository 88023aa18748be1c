"""Publishes its options on the azure_storage interface, as azure-storage-integrator does."""

import ops
from object_storage import AzureStorageProvider

ENDPOINT = "azure-storage-credentials"


class Integrator(ops.CharmBase):
    def __init__(self, framework: ops.Framework) -> None:
        super().__init__(framework)
        self.provider = AzureStorageProvider(self, ENDPOINT)
        framework.observe(self.on.config_changed, self.publish)
        framework.observe(self.provider.on.storage_connection_info_requested, self.publish)

    def publish(self, _: ops.EventBase) -> None:
        self.unit.status = ops.ActiveStatus()
        settings = {name: value for name, value in self.config.items() if value}
        for relation in self.model.relations[ENDPOINT]:
            if self.provider.is_protocol_ready(relation):
                # The library's annotation says str, but it passes the id on as the number that it is.
                self.provider.set_storage_connection_info(relation.id, dict(settings))  # type: ignore[arg-type]


ops.main(Integrator)
