# The checks that every change must pass, and the charm for every platform. The Makefile has the same commands, for everyone to run.
name: CI

on:
  pull_request:
  push:
    branches: [main]

# No job writes to the repository.
permissions:
  contents: read

# A new push cancels the run of the previous one.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: ./.github/actions/cache
        with:
          name: test
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: test-logs
          path: target/test-logs

  # The long targets.
  long:
    strategy:
      fail-fast: false
      matrix:
        target: [test-full, test-versions, faults]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
          # One scenario refreshes from the last release.
          fetch-depth: 0
      - uses: ./.github/actions/cache
        with:
          name: ${{ matrix.target }}
      - run: make ${{ matrix.target }}

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: ./.github/actions/cache
        with:
          name: deny
      - run: make deny
      - run: make advisories

  pack:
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
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: ./.github/actions/cache
        with:
          name: ${{ matrix.platform }}
      - if: matrix.target
        run: |
          rustup target add ${{ matrix.target }}
          sudo apt-get update -q
          sudo apt-get install -q -y --no-install-recommends ${{ matrix.packages }}
      - run: make charm PLATFORM=${{ matrix.platform }}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: etcd_${{ matrix.platform }}
          path: etcd_${{ matrix.platform }}.charm
          if-no-files-found: error
