name: azure-storage-integrator
summary: Tells related applications how to reach a container of Azure Blob Storage, for tests
description: |
  Answers through the library of Canonical's azure-storage-integrator, but takes the key as an option. Deploy one unit.
provides:
  azure-storage-credentials:
    interface: azure_storage
