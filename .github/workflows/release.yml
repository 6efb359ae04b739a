# A tag such as v0.3.0 runs all checks, and then publishes the files of a release and its image.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read

jobs:
  check:
    uses: ./.github/workflows/ci.yml
  nightly:
    uses: ./.github/workflows/nightly.yml

  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: { python-version-file: .python-version }
      - uses: mamba-org/setup-micromamba@v3
        with: { init-shell: none }
      - name: Install Rust, and what builds for Arm
        run: |
          rustup toolchain install
          rustup target add aarch64-unknown-linux-gnu
          sudo apt-get update -q
          sudo apt-get install -qy gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      - run: ci/release "${GITHUB_REF_NAME#v}"
      - run: ci/steps/wheel target/releases/*/*x86_64.whl
      - uses: actions/upload-artifact@v7
        with: { name: linux, path: target/releases/*/*, if-no-files-found: error }

  macos:
    strategy:
      matrix:
        include:
          - { runner: macos-26, cpu: aarch64 }
          - { runner: macos-26-intel, cpu: x86_64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      CARGO_PROFILE_DIST_DEBUG: "0"
      CARGO_PROFILE_DIST_STRIP: debuginfo
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: { python-version: "3.15" }
      - uses: PyO3/maturin-action@v1
        with:
          working-directory: deploy/python
          maturin-version: v1.17.3
          args: --profile dist --out ../../files
      - run: ci/steps/wheel files/*.whl
      - name: Pack the program of the wheel
        run: |
          name=seedlog-${GITHUB_REF_NAME#v}-${{ matrix.cpu }}-macos
          mkdir -p "$name/bin" "$name/share/doc/seedlog"
          unzip -j files/*.whl '*/scripts/seedlog' -d "$name/bin"
          cp LICENSE "$name/share/doc/seedlog/copyright"
          tar -czf "files/$name.tar.gz" "$name"
      - uses: actions/upload-artifact@v7
        with:
          name: macos-${{ matrix.cpu }}
          path: files/*
          if-no-files-found: error

  publish:
    needs: [check, nightly, linux, macos]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: { path: downloads, pattern: "!*.dockerbuild", merge-multiple: true }
      - name: Gather the files, and lay out the image for both architectures
        run: |
          mkdir -p files context/data
          find downloads -type f ! -name SHA256SUMS -exec mv --target-directory files {} +
          (cd files && sha256sum -- * > ../SHA256SUMS && mv ../SHA256SUMS .)
          for pair in amd64:x86_64 arm64:aarch64; do
            install -d -m 1777 "context/${pair%:*}/tmp"
            tar -xzf files/*-"${pair#*:}"-linux.tar.gz -C "context/${pair%:*}" --strip-components=2 --wildcards '*/bin/seedlog'
          done
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - id: image
        uses: docker/metadata-action@v6
        with:
          images: ghcr.io/${{ github.repository }}
          tags: type=semver,pattern={{version}}
      - uses: docker/build-push-action@v7
        with:
          context: context
          file: deploy/Dockerfile
          platforms: linux/amd64,linux/arm64
          push: true
          tags: ${{ steps.image.outputs.tags }}
          labels: ${{ steps.image.outputs.labels }}
      - name: Publish the files
        run: |
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "seedlog ${GITHUB_REF_NAME#v}" \
            --notes-file files/RELEASE-NOTES.md files/*
        env:
          GH_TOKEN: ${{ github.token }}
