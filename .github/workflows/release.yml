# The long targets, and `make dist` for every platform: on a tag, and every night, so that a tag holds no surprise.
name: Release

on:
  push:
    tags: ["v*"]
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

# Nothing is published from here: see "Release" in CONTRIBUTING.md.
permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        target: [integration, test-full, test-versions, faults]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          # Some scenarios refresh from earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
        with:
          name: ${{ matrix.target }}
      # A release must not fail by chance. The other runs draw new seeds, and print them.
      - name: Use fixed seeds for a tag
        if: github.ref_type == 'tag'
        run: echo PROPTEST_RNG_SEED=1 >> "$GITHUB_ENV"
      - run: make ${{ matrix.target }}
      - if: failure()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: test-logs-${{ matrix.target }}
          path: target/test-logs

  # This job has no cache: a binary from one could hold an older C library than its notices name.
  dist:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        # The target that scripts/pack builds for each platform, and the compiler and libc that this needs.
        include:
          - platform: amd64
          - platform: arm64
            target: aarch64-unknown-linux-gnu
            packages: gcc-aarch64-linux-gnu libc6-dev-arm64-cross
          - platform: ppc64el
            target: powerpc64le-unknown-linux-gnu
            packages: gcc-powerpc64le-linux-gnu libc6-dev-ppc64el-cross
          - platform: s390x
            target: s390x-unknown-linux-gnu
            packages: gcc-s390x-linux-gnu libc6-dev-s390x-cross
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - name: Check that the tag names the version in Cargo.toml
        if: github.ref_type == 'tag'
        run: grep -xF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - if: matrix.target
        run: |
          rustup target add ${{ matrix.target }}
          sudo apt-get update -q
          sudo apt-get install -q -y --no-install-recommends ${{ matrix.packages }}
      - run: make dist PLATFORM=${{ matrix.platform }}
      # An artifact keeps no modes, and the files have the same names on every platform.
      - run: tar -czf etcd_${{ matrix.platform }}.tar.gz dist
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: etcd_${{ matrix.platform }}
          path: etcd_${{ matrix.platform }}.tar.gz
          if-no-files-found: error
