name: etcd
summary: Leaves what the Python charm of this name leaves, for tests that replace it
description: |
  Forms a cluster, and leaves the same files, keys and formats on its machines, in databags and in leader settings as the
  Python charm. How it gets there is different. It has only the options that the tests set.
subordinate: false
peers:
  cluster:
    interface: etcd
requires:
  certificates:
    interface: tls-certificates
provides:
  db:
    interface: etcd
  proxy:
    interface: etcd-proxy
