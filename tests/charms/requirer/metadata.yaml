name: requirer
summary: Asks etcd for a user on the interface etcd_client, for tests
description: |
  Speaks version 1 through Canonical's library, and version 0 by imitation. Its key, its certificate and what it is told
  are files in /var/lib/requirer. Its common name is the application's, and its prefix /NAME/. Deploy one unit.
requires:
  etcd-client:
    interface: etcd_client
