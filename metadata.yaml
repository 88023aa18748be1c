name: etcd
display-name: etcd
summary: A distributed, reliable key-value store that keeps a consistent state
description: |
  etcd is the key-value store in which Kubernetes, Vault and other systems keep their state. This charm deploys etcd on
  machines as a single cluster with TLS everywhere, provides clients with credentials, and reports the cluster's health.
  It also handles day-two operations: snapshots and restores, rolling upgrades, certificate rotation, and recovery from
  failed members or a lost quorum. Continuous backups record every write, so you can restore to a point in time, or undo
  a deletion or a wrong edit while the cluster keeps serving.

  The charm needs a certificate authority: either set `certificate_authority=internal`, or relate a certificate
  provider. Use `juju refresh` to replace the Python charm of the same name with this charm.
tags:
  - database
  - keystore
subordinate: false

peers:
  cluster:
    interface: etcd

requires:
  certificates:
    interface: tls-certificates
    # Not needed with certificate_authority=internal.
    optional: true
  s3-credentials:
    interface: s3
    optional: true
    limit: 1
  azure-storage-credentials:
    interface: azure_storage
    optional: true
    limit: 1

provides:
  db:
    interface: etcd
    optional: true
  proxy:
    interface: etcd-proxy
    optional: true
  etcd-client:
    interface: etcd_client
    optional: true
  prometheus:
    interface: prometheus-manual
    optional: true
  grafana:
    interface: grafana-dashboard
    optional: true
  cos-agent:
    interface: cos_agent
    optional: true
    limit: 1
  nrpe-external-master:
    interface: nrpe-external-master
    optional: true
    scope: container

resources:
  etcd:
    type: file
    filename: etcd.snap
    description: The etcd snap, for machines that cannot reach a snap store. An empty file is treated as not attached.
  core:
    type: file
    filename: core.snap
    description: |
      The base snap that the etcd snap requires, for machines that cannot reach a snap store. An empty file is treated
      as not attached.
  snapshot:
    type: file
    filename: snapshot.tar.gz
    description: |
      The data for the `restore` action: an archive from the `snapshot` action, or a plain etcd snapshot file. Juju
      requires the file name to end in .gz, even if the file is not compressed.

storage:
  data:
    type: block
    description: |
      A separate block device for etcd's data, mounted at /media/etcd. The charm formats the device only if it is empty
      or appears to contain random bytes, as a new encrypted volume does. An existing file system is never overwritten.
    minimum-size: 1G
    multiple:
      range: 0-1
