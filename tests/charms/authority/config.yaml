options:
  validity:
    type: int
    default: 31536000
    description: Lifetime in seconds of the certificates that are signed from now on.
  rsa-only:
    type: boolean
    default: false
    description: Refuse requests whose key is not RSA with at least 2048 bits, as the Vault charms do.
  report-errors:
    type: boolean
    default: true
    description: Publish refusals in request_errors. Earlier revisions of the Vault charms say nothing.
  intermediate:
    type: boolean
    default: false
    description: |
      Sign as the Vault charms do: with an intermediate CA whose root is never published. It takes effect when a CA is
      created: at deployment, in new-ca and in renew-ca.
