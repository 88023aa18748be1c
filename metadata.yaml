name: etcd
display-name: etcd
summary: A distributed, reliable key-value store that keeps a consistent state
description: |
  etcd is the key-value store in which Kubernetes, Vault and others keep their state.
  This charm deploys it on machines as one cluster with TLS everywhere, gives clients
  their credentials, reports health, and handles day-two operations: snapshots and
  restores, rolling upgrades, certificate rotation, dead members, lost quorum.

  It needs a certificate authority: set certificate_authority=internal,
  or relate one. `juju refresh` replaces the earlier charm of the same name.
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
    description: The etcd snap, for machines without a snap store. An empty file counts as not attached.
  core:
    type: file
    filename: core.snap
    description: The base snap that the etcd snap needs, for machines without a snap store. An empty file counts as not attached.
  snapshot:
    type: file
    filename: snapshot.tar.gz
    description: For the action restore, an archive from the action snapshot or a plain etcd snapshot file. Juju accepts only file names that end in .gz, whatever the content.

storage:
  data:
    type: block
    description: |
      A separate block device for etcd's data, mounted at /media/etcd. It is formatted only if it is empty
      or, like a new encrypted volume, reads as random bytes; a file system is never overwritten.
    minimum-size: 1G
    multiple:
      range: 0-1
