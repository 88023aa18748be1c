name: s3-server
summary: MinIO or SeaweedFS as a service on port 9000, for tests
description: |
  Runs a real S3 server that is already on the machine. There, the command `s3` sends it signed requests.
