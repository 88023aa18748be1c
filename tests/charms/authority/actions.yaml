new-ca:
  description: Replace the CA, and sign all requests again.
  params: {}
  additionalProperties: false
renew-ca:
  description: |
    Do what self-signed-certificates and Vault do when their CA is due: sign later requests with a new one, and leave all
    answers as they are.
  params: {}
  additionalProperties: false
