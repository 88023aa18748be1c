options:
  track:
    type: int
    default: 2
    description: |
      2: the keys are in a secret if the other side asks for that. 1: they are in the databag. Set it before relating.
  endpoint: {type: string, default: "", description: The server's URL.}
  bucket: {type: string, default: "", description: The bucket. It wins over the one that the other side asks for.}
  path: {type: string, default: "", description: A prefix in the bucket.}
  region: {type: string, default: "", description: The region to sign with.}
  access-key: {type: string, default: "", description: The access key. Nothing is published without it.}
  secret-key: {type: string, default: "", description: The secret key. Nothing is published without it.}
  s3-uri-style: {type: string, default: "", description: '"path" or "host".'}
  tls-ca-chain: {type: string, default: "", description: The server's CAs as PEM, in base64.}
