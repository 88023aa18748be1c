# tests/integration under a real Juju controller on LXD. This workflow has not been run yet.
name: Integration

on:
  pull_request:
  workflow_dispatch:
  schedule:
    - cron: "0 3 * * 1"

permissions:
  contents: read

jobs:
  lxd:
    strategy:
      fail-fast: false
      matrix:
        juju: [3.6/stable, 4.0/stable]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          name: integration
      - name: Create a key for juju scp
        run: |
          ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
          echo "JUJU_SSH_KEY=$(cat ~/.ssh/id_ed25519.pub)" >> "$GITHUB_ENV"
      - name: Install LXD and Juju, and bootstrap a controller
        run: |
          sudo snap install --classic concierge
          sudo concierge prepare --preset machine --juju-channel ${{ matrix.juju }}
      - run: make integration JUJU=juju
