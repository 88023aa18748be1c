name: collector
summary: A collector of COS beside its principal, for tests
description: |
  Reads cos-agent like opentelemetry-collector, with Canonical's library cosl. It leaves the rules and the dashboard in
  /var/lib/collector, and runs a real Prometheus that scrapes the jobs and sends the samples on.
subordinate: true
requires:
  cos-agent:
    interface: cos_agent
    scope: container
