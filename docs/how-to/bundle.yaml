# The deployment of deploy.md. Copy this file next to the charm package, and insert your public key.
default-base: ubuntu@24.04
applications:
  etcd:
    charm: ./etcd_amd64.charm
    num_units: 3
    constraints: cores=2 mem=8G root-disk=32G
    storage:
      data: ebs,16G
    options:
      certificate_authority: internal
      bin-source: 3.6.16
      defrag_window: Sun 03:00
      backup_recipients: YOUR-PUBLIC-KEY
  s3-integrator:
    charm: s3-integrator
    channel: 2/stable
    num_units: 1
    options:
      endpoint: https://s3.example.com
      bucket: etcd-backups
  opentelemetry-collector:
    charm: opentelemetry-collector
    channel: 0.130/stable
  k8s:
    charm: k8s
    num_units: 1
    options:
      bootstrap-datastore: etcd
relations:
  - [etcd, s3-integrator]
  - [etcd:cos-agent, opentelemetry-collector]
  - [k8s:etcd, etcd:db]
