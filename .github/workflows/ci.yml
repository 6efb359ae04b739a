# Checks each change. `release.yml` calls this, too.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/run-checks
        with: { command: .ci/run, cache: check }

  readme:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-26, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - if: runner.os == 'macOS'
        run: brew install kcat
      - if: runner.os == 'Linux'
        run: sudo apt-get update -q && sudo apt-get install -qy kcat
      # A terminal on a Mac has this limit, and the runner a higher one.
      - run: ulimit -Sn 256 && ci/steps/readme
