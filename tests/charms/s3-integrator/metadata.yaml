name: s3-integrator
summary: Tells related applications how to reach an S3 bucket, for tests
description: |
  Answers as either track of Canonical's s3-integrator does: track 2 through its library, track 1 by imitation. Unlike
  track 2 it never talks to the server, so it neither creates nor checks the bucket. Deploy one unit.
provides:
  s3-credentials:
    interface: s3
