# Tests a tag, builds its packages on each architecture, and attaches them to a draft release.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yml
  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - name: The tag names the version
        run: cargo pkgid --package ottla | grep --extended-regexp "[#@]${GITHUB_REF_NAME#v}$"
      - run: cargo x dist
      # The image is old on purpose: the program needs the glibc that it was built with, or a newer one.
      - name: The package with Kerberos, for Debian 12 and newer
        run: |
          docker run --rm --volume "$PWD:/build" --workdir /build --env CARGO_TARGET_DIR=/out rust:1.100.1-bookworm sh -ec '
            git config --global --add safe.directory /build
            cargo x dist --native --kerberos deb
            /out/release/ottla run --topic greetings -- true
            cp -r /out/packages/* target/packages/'
      - name: The program serves
        run: target/"$(uname -m)"-unknown-linux-musl/dist/ottla run --nodes 3 --topic greetings -- true
      - uses: actions/setup-java@v6
        with: { distribution: temurin, java-version: 25 }
      - uses: actions/setup-node@v7
        with: { node-version: 26 }
      - uses: actions/setup-python@v7
        with: { python-version-file: .python-version }
      - name: The static program passes the compat suite
        if: runner.arch == 'X64'
        run: |
          export OTTLA=$PWD/target/x86_64-unknown-linux-musl/dist/ottla
          sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo x compat
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: target/packages/*/*
  release:
    needs: [test, build]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: cat -- */SHA256SUMS > SHA256SUMS && rm -- */SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." SHA256SUMS ./*/*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
