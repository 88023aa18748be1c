new-ca:
  description: Replace the CA, and sign all requests again.
  params: {}
  additionalProperties: false
