# Runs both tiers of the gate on each pull request and each change of the main branch, and for the release workflow.
name: test
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cargo/registry
            target/debug
          key: test-${{ matrix.runner }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'rust-toolchain.toml') }}
      - if: runner.os == 'Linux'
        run: cargo x setup kcat
      - name: cargo x test
        run: ulimit -n 10240 && cargo x test
      # On Linux, `cargo x ci` runs them.
      - name: The slow Rust tests
        if: runner.os == 'macOS'
        run: ulimit -n 10240 && cargo x unit --only slow
      - name: Leave only the dependencies for the cache
        run: cargo clean --quiet --workspace
  ci:
    name: clippy and real clients
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
      - uses: actions/setup-java@v6
        with: { distribution: temurin, java-version: 25 }
      - uses: actions/setup-node@v7
        with: { node-version: 26 }
      - uses: actions/setup-python@v7
        with: { python-version-file: .python-version }
      - run: rustup toolchain install
      # Installing the clients, and power cuts, need root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo x ci
