name: authority
summary: A certificate authority written with Canonical's library for tls-certificates, for tests
description: |
  Signs each request once and never renews by itself. With its defaults it answers like self-signed-certificates; with
  rsa-only and intermediate, like the Vault charms. Deploy one unit: the CA's key is on its disk.
provides:
  certificates:
    interface: tls-certificates
