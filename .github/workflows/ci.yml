# Checks each change. A tag such as v0.1.0 also publishes the files of a release.
name: CI
on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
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
      - uses: actions/checkout@v5
      - uses: ./.github/actions/run-checks
        with: { command: .ci/run, cache: check }

  nightly:
    if: startsWith(github.ref, 'refs/tags/v')
    uses: ./.github/workflows/nightly.yml

  release:
    needs: [check, nightly]
    if: startsWith(github.ref, 'refs/tags/v')
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v2
        with: { init-shell: none }
      - name: Install what builds for aarch64
        run: |
          sudo apt-get update -q
          sudo apt-get install -qy gcc-aarch64-linux-gnu
          rustup target add aarch64-unknown-linux-gnu
      - run: ci/release "${GITHUB_REF_NAME#v}"
      - name: Publish the files
        run: |
          files=target/releases/${GITHUB_REF_NAME#v}
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "seedlog ${GITHUB_REF_NAME#v}" \
            --notes-file "$files/RELEASE-NOTES.md" "$files"/*
        env:
          GH_TOKEN: ${{ github.token }}
