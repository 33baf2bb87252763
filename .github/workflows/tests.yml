# Runs both tiers of tests on Linux, and the first tier on macOS and Windows. docs/dev/release.md
# says whether it has run.
name: tests

on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

# A newer commit makes the run of its predecessor unnecessary, except on the main branch, where each
# commit needs a result.
concurrency:
  group: tests-${{ github.ref == 'refs/heads/main' && github.sha || github.ref }}
  cancel-in-progress: true

defaults:
  run:
    shell: bash

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchains
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run
        env:
          # Ubuntu's Chromium is a snap, and the runner has Chrome already.
          CHROMIUM: google-chrome

  other-systems:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, windows-2025]
    name: ${{ matrix.runner }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - name: Run the first tier of tests, and the examples
        run: |
          # The default of macOS is only 256 open files.
          if [ "$RUNNER_OS" = macOS ]; then ulimit -n 10240; fi
          cargo test --locked --no-fail-fast
          cargo test --locked --no-fail-fast -p milena-examples -p milena-workspace-features
