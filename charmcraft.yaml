# The same build as `make charm`, for charmcraft and Charmhub. Name, summary and description are in metadata.yaml.
# `make charm` packs one file for all three bases; charmcraft packs one per base, each with the same static binary.
type: charm

platforms:
  ubuntu@20.04:amd64:
  ubuntu@22.04:amd64:
  ubuntu@24.04:amd64:
  ubuntu@20.04:arm64:
  ubuntu@22.04:arm64:
  ubuntu@24.04:arm64:
  ubuntu@20.04:ppc64el:
  ubuntu@22.04:ppc64el:
  ubuntu@24.04:ppc64el:
  ubuntu@20.04:s390x:
  ubuntu@22.04:s390x:
  ubuntu@24.04:s390x:

parts:
  charm:
    plugin: rust
    source: .
    rust-features: [tracing/release_max_level_debug]
    build-packages: [libprotobuf-dev, protobuf-compiler]
    build-environment:
      - RUSTFLAGS: -C target-feature=+crt-static -C force-unwind-tables=no
    organize:
      bin/dispatch: dispatch
    override-build: |
      craftctl default
      # Unlike `make charm`, leave out hooks/ and actions/: charmcraft would pack a copy of the binary for every link,
      # and Juju prefers dispatch anyway.
      cp LICENSE README.md icon.svg "$CRAFT_PART_INSTALL/"
