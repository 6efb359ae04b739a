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
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          # The test of an upgrade builds an earlier commit.
          fetch-depth: 0
      # As root, because the tests create networks, file systems and containers.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" ci/nightly
