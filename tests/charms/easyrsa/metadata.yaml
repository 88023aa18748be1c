name: easyrsa
summary: A certificate authority run by the real EasyRSA, for tests and demonstrations
description: |
  Answers certificate requests in the legacy form of the tls-certificates interface, as the easyrsa charm does:
  it creates the keys and publishes them in its unit databag. By default it needs the package easy-rsa on the machine.
subordinate: false
peers:
  peers:
    interface: easyrsa-peers
provides:
  client:
    interface: tls-certificates
