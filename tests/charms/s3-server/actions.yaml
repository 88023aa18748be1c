ca:
  description: Give the CA of the option tls as the result `ca`, in base64, as s3-integrator's tls-ca-chain takes it.
  additionalProperties: false
start:
  description: Start the server, and wait until it answers.
  additionalProperties: false
stop:
  description: Stop the server until the action start or a change of an option.
  additionalProperties: false
