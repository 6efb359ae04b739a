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
  list:
    runs-on: ubuntu-24.04
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: echo "jobs=$(sed -n 's/^job //p' ci/nightly | jq --raw-input . | jq --slurp -c .)" >> "$GITHUB_OUTPUT"

  nightly:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.jobs) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          # The test of an upgrade builds an earlier commit.
          fetch-depth: 0
      - name: Let rsyslogd read the configuration of its test
        if: matrix.job == 'ecosystem'
        run: |
          sudo apparmor_parser --remove /etc/apparmor.d/usr.sbin.rsyslogd
          sudo ln -s ../usr.sbin.rsyslogd /etc/apparmor.d/disable/
      - uses: ./.github/actions/run-checks
        with:
          command: ci/nightly ${{ matrix.job }}
          cache: ${{ matrix.job }}
