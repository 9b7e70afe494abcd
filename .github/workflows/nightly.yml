# Runs each part of `cargo x test --all` on a machine of its own, with a seed that differs from night to night. The
# simulation, the fuzzers and the advisories are among the parts.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - id: list
        shell: bash
        run: |
          parts=$(cargo x test --all --list | jq --raw-input --null-input --compact-output '[inputs]')
          echo "parts=$parts" >> "$GITHUB_OUTPUT"
  part:
    needs: list
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    env:
      CARGO_INCREMENTAL: "0"
      OTTLA_SEED: ${{ github.run_id }}
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v7
        with:
          # The rolling upgrades build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
      - uses: actions/setup-java@v6
        with: { distribution: temurin, java-version: 25 }
      - uses: actions/setup-node@v7
        with: { node-version: 26 }
      - uses: actions/setup-python@v7
        with: { python-version-file: .python-version }
      - run: rustup toolchain install
      # Power cuts, containers and installations need root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo x test --all --part "$PART"
      - if: failure() && matrix.part == 'fuzz'
        uses: actions/upload-artifact@v7
        with:
          name: fuzz-artifacts
          path: fuzz/artifacts
