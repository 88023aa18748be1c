options:
  program:
    type: string
    default: ""
    description: |
      The server's path on the machine; its name must be minio or weed. Machines do not see the host's /home, /root or
      /tmp, so copy it there with scp first.
  directory:
    type: string
    default: /srv/s3
    description: Where the objects are kept. It ends with the machine, but can be copied to another while it is stopped.
  access-key: {type: string, default: test-access-key, description: The only access key that is accepted.}
  secret-key: {type: string, default: test-secret-key, description: Its secret key; MinIO needs 8 characters or more.}
  bucket: {type: string, default: "", description: A bucket to create.}
  tls: {type: boolean, default: false, description: Serve HTTPS with a certificate from a CA of this unit's own.}
