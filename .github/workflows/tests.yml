# Runs the checks and tests on GitHub: the usual ones for each change, and all of them once a week.
name: tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

# A new commit cancels the run for the previous commit of the same branch.
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  tests:
    strategy:
      fail-fast: false
      matrix:
        # Together, the four parts would not fit into the 14 GB of a runner's disk.
        part: ${{ fromJSON((github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && '["usual", "slow", "builds", "fuzz"]' || '["usual"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      # Only Debian has Chromium as an ordinary package.
      image: rust:1.95-bookworm
      # Tests kill servers, and an init process must reap their children. Others create namespaces and mount disks.
      options: --init --privileged
      # The weekly parts need the space of these SDKs, and the usual part gains a margin.
      volumes:
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The tests read the manual of the last release, and build earlier releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      - run: rm -rf /unused/*/*
      - if: matrix.part == 'usual' || matrix.part == 'slow'
        run: |
          tests/run tools format go_lints
          PATH="$PWD/target/tools/bin:$PATH" go clean -cache -modcache
          rm -rf ~/.cache ~/.npm
      # The cache has the compiled dependencies of the workspace and of the plugins that tests build.
      - if: matrix.part == 'usual' || matrix.part == 'slow'
        uses: Swatinem/rust-cache@v2
        with:
          # These files hold the options of the build.
          key: ${{ hashFiles('Cargo.toml', '.cargo/suite.toml', 'tests/run') }}
          save-if: ${{ matrix.part == 'usual' && github.ref == 'refs/heads/main' }}
      - if: matrix.part == 'usual'
        run: tests/run build lints units ui compatibility
      - if: matrix.part == 'slow'
        run: tests/run build slow ui_slow schemathesis growth ldap
      - if: matrix.part == 'builds'
        run: tests/run semver planted_bugs macos from_git outside sdk_packages
      - if: matrix.part == 'fuzz'
        run: tests/run sanitizer fuzz
      # A fuzzer may not find the same input again.
      - if: failure() && matrix.part == 'fuzz'
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-failures
          path: |
            target/fuzz/*.log
            target/fuzz/*-crash-*
            target/fuzz/*-oom-*
            target/fuzz/*-timeout-*

  quick:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup default 1.95
      - uses: Swatinem/rust-cache@v2
      - run: tests/run quick features

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup default 1.95
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      - run: tests/run advisories
