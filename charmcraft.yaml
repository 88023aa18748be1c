# The same build as `make charm`, for charmcraft and Charmhub. Run charmcraft in a fresh clone: it copies target/ and .cache/ too.
# `make charm` packs one file for all bases; charmcraft packs one per base, each with a static binary.
type: charm
# Name, summary and description are in metadata.yaml: charmcraft refuses a project that has them in both files.
title: etcd

platforms:
  ubuntu@20.04:amd64:
  ubuntu@22.04:amd64:
  ubuntu@24.04:amd64:
  ubuntu@26.04:amd64:
  ubuntu@20.04:arm64:
  ubuntu@22.04:arm64:
  ubuntu@24.04:arm64:
  ubuntu@26.04:arm64:
  ubuntu@20.04:ppc64el:
  ubuntu@22.04:ppc64el:
  ubuntu@24.04:ppc64el:
  ubuntu@26.04:ppc64el:
  ubuntu@20.04:s390x:
  ubuntu@22.04:s390x:
  ubuntu@24.04:s390x:
  ubuntu@26.04:s390x:

parts:
  charm:
    plugin: rust
    source: .
    rust-cargo-parameters: [--config, .cargo/static.toml]
    rust-features: [tracing/release_max_level_debug]
    build-packages: [libprotobuf-dev, protobuf-compiler, python3]
    organize:
      bin/dispatch: dispatch
    override-build: |
      craftctl default
      # Unlike `make charm`, leave out the links in hooks/ and actions/: charmcraft would pack a copy of the binary for
      # each, and Juju prefers dispatch anyway. A script replaces the one link that statuses tell operators to run.
      install -D scripts/update-status-hook "$CRAFT_PART_INSTALL/hooks/update-status"
      scripts/notices >"$CRAFT_PART_INSTALL/THIRD-PARTY-NOTICES"
  files:
    plugin: dump
    source: .
    stage: [LICENSE, README.md, icon.svg]
