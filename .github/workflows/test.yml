# Runs each suite of both tiers of tests/run as a job of its own. A scheduled or manual run has the long forms.
name: Test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

env:
  IS_LONG: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - if: env.IS_LONG == 'true'
        run: echo EIDER_TESTS_LONG=1 >>"$GITHUB_ENV"
      - id: list
        run: |
          jobs=$(.github/list-jobs)
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"

  test:
    name: ${{ matrix.arguments }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        arguments: ${{ fromJSON(needs.list.outputs.jobs) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The suites need Debian's packages, and root for namespaces and mounts. Their overlay mounts need volumes beneath them.
    container:
      image: rust:1.100-bookworm
      # The kubelet and the memory tests need cgroup controllers, which only the host's root cgroup can pass to a new one.
      # PostgreSQL and Chromium use /dev/shm, where Docker's default is 64 MiB.
      options: >-
        --privileged --init --cgroupns=host --shm-size=2g --ulimit nofile=65536 --sysctl net.ipv6.conf.all.disable_ipv6=0
      volumes:
        - /tmp
        - /cache
        - /usr/local/lib/android:/unused/android
        - /usr/local/.ghcup:/unused/haskell
        - /usr/share/dotnet:/unused/dotnet
    env:
      EIDER_TESTS_CACHE: /cache
      # The build settings of .ci/run, which gives the reasons.
      AWS_LC_SYS_NO_JITTER_ENTROPY: "1"
      CARGO_INCREMENTAL: "0"
      RUST_BACKTRACE: "0"
    steps:
      # The build and the tools take 13 GiB before any package is installed, and GitHub promises only 14 GB.
      - name: Delete the runner's unused toolchains
        run: find /unused -mindepth 2 -delete && df --human-readable /cache
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          # The upgrade tests read earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Reuse the compiled dependencies
        uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          # Cargo has a directory for each package. Eider's own hold the large test binaries, and are compiled again anyway.
          path: |
            /usr/local/cargo/registry
            target/debug/build/*
            !target/debug/build/eider*
            !target/debug/build/raft-store
          key: dependencies-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.github/workflows/test.yml') }}
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - if: env.IS_LONG == 'true'
        run: echo EIDER_TESTS_LONG=1 >>"$GITHUB_ENV"
      - run: tests/run packages
      - run: echo "$ARGUMENTS" | xargs tests/run
        env:
          ARGUMENTS: ${{ matrix.arguments }}
      # No single suite includes the doctests.
      - if: matrix.arguments == 'lint'
        run: cargo test --workspace --locked --doc
