name: Cache
description: Keeps what cargo and scripts/setup have fetched and built, until one of their pinned inputs changes.

inputs:
  name:
    description: Jobs that build different things have different names.
    required: true

runs:
  using: composite
  steps:
    - uses: actions/cache@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
      with:
        # The image for booted machines belongs to root, so the runner could not save it.
        path: |
          ~/.cargo/registry
          target
          .cache/*
          !.cache/image
        key: >-
          ${{ runner.os }}-${{ runner.arch }}-${{ inputs.name }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/*',
          'rust-toolchain.toml', 'scripts/needs/*', 'scripts/pack-released', 'scripts/etcd/**', 'scripts/requirements.txt',
          'scripts/releases', 'tests/charms/*/requirements.txt') }}
