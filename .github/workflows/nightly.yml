# Runs each long check that fits into a job, with new seeds. The benchmarks are missing, because
# they need a quiet machine. `cargo xtask qualify --list` describes the steps, and
# docs/dev/release.md says whether this workflow has run.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  long-check:
    strategy:
      fail-fast: false
      matrix:
        step:
          - simulation
          - destructive-simulation
          - planted
          - conversations
          - rdkafka
          - schemas
          - certificates
          - hard-worlds
          - mixed-group
          - exactly-once
          - older-brokers
          - share-group
          - check
          - suites
          - frameworks
          - packages
          - image
          - soak
          - restarts
          - scale
          - fuzz
          - deny
    name: ${{ matrix.step }}
    runs-on: ubuntu-24.04
    # GitHub ends a job after six hours. The step has a shorter timeout, so that its logs are still
    # uploaded.
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchains
      - name: Install cargo-fuzz
        if: matrix.step == 'fuzz'
        run: |
          rustup toolchain install nightly --profile minimal
          cargo install --locked cargo-fuzz
      - name: Install cargo-deny
        if: matrix.step == 'deny'
        run: cargo install --locked cargo-deny
      - name: Run the check
        timeout-minutes: 330
        run: cargo xtask qualify --again "$STEP"
        env:
          STEP: ${{ matrix.step }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ${{ matrix.step }}
          path: |
            target/qualify/report.md
            target/qualify/*/output.log
            fuzz/artifacts

  # A release passes a finished command to the Dockerfile, so only this job and the step `image`
  # run its first stage.
  docker-build-on-arm:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build the image as a user does, and test it
        run: |
          docker build --tag milena .
          interop/image/run.py image scripts tools
