# Builds the command and its packages on each system's own runner, and tests them there. It
# publishes nothing. docs/platforms.md says whether it has run.
name: packages

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  packages:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: x86_64-unknown-linux-musl, runner: ubuntu-24.04 }
          - { target: aarch64-unknown-linux-musl, runner: ubuntu-24.04-arm }
          - { target: aarch64-apple-darwin, runner: macos-15 }
          - { target: x86_64-apple-darwin, runner: macos-15-intel }
          - { target: x86_64-pc-windows-gnu, runner: windows-2025 }
    name: ${{ matrix.target }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "17"
      - uses: actions/setup-node@v5
        with:
          node-version: "22"
      - name: Install Rust
        run: |
          rustup toolchain install
          rustup target add "$TARGET"
      - name: Install the C compiler for musl
        if: runner.os == 'Linux'
        run: python3 -m pip install ziglang==0.15.2 cargo-zigbuild==0.24.1
      - name: Build, try and pack the command
        run: release/run "$TARGET" verify tarball deb wheel jar npm
      - name: Test the packages in empty projects
        run: python3 packages/test all python jvm node --packages target/packages
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.target }}
          path: target/packages
          if-no-files-found: error

  # The main packages for the JVM and Node depend on the platforms that lie beside them, so they are
  # built again when all are there.
  all-platforms:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    env:
      TARGET: x86_64-unknown-linux-musl
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          pattern: "!image-*"
          path: target/packages
          merge-multiple: true
      - name: Make the packages depend on all platforms
        run: |
          rustup toolchain install
          tar -xf target/packages/milena-*-"$TARGET".tar.gz -C "$RUNNER_TEMP" --strip-components=1
          BINARY="$RUNNER_TEMP/bin/milena" release/run "$TARGET" jar npm
      - uses: actions/upload-artifact@v4
        with:
          name: all-platforms
          path: target/packages
          if-no-files-found: error

  image:
    needs: packages
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: x86_64-unknown-linux-musl, runner: ubuntu-24.04 }
          - { target: aarch64-unknown-linux-musl, runner: ubuntu-24.04-arm }
    name: image for ${{ matrix.target }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: ${{ matrix.target }}
          path: target/packages
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "17"
      - uses: actions/setup-go@v6
        with:
          go-version-file: interop/image/go/go.mod
          cache: false
      - name: Build the image and test it
        run: |
          rustup toolchain install
          tar -xf target/packages/milena-*-"$TARGET".tar.gz -C "$RUNNER_TEMP" --strip-components=1
          BINARY="$RUNNER_TEMP/bin/milena" release/run "$TARGET" image
          interop/image/run.py
          docker save milena | gzip >"$RUNNER_TEMP/milena-image-$TARGET.tar.gz"
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.target }}
          path: ${{ runner.temp }}/milena-image-${{ matrix.target }}.tar.gz
          if-no-files-found: error
