name: Prepare
description: >-
  Installs Python and Node.js, and keeps what cargo and scripts/setup have fetched and built until one of their pinned
  inputs changes.

inputs:
  name:
    description: Jobs that build different things have different names.
    required: true

runs:
  using: composite
  steps:
    - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@6044e13b5dc448c55e2357c09f80417699197238 # v6
      with:
        node-version: 26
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
          'rust-toolchain.toml', '.python-version', 'scripts/needs/*', 'scripts/pack-released', 'scripts/etcd/**',
          'scripts/requirements.txt', 'scripts/releases', 'tests/charms/*/requirements.txt') }}
