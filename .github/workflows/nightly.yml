# Runs the checks that take too long for each change, with new seeds.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    # ci/nightly takes up to four hours on two cores. Six hours is the maximum on hosted runners.
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          # The test of an upgrade builds an earlier commit.
          fetch-depth: 0
      - uses: actions/setup-python@v5
        with: { python-version: "3.11" }
      # The runner's image includes Maven.
      - uses: actions/setup-java@v4
        with: { distribution: temurin, java-version: "17" }
      - uses: actions/setup-go@v5
        with: { go-version-file: ci/suites/applications/go/go.mod, cache: false }
      - uses: actions/setup-node@v4
        with: { node-version: "20" }
      - uses: mamba-org/setup-micromamba@v2
        with: { init-shell: none }
      # As root, because the tests create networks, file systems and containers.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" ci/nightly
