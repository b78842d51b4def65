name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The suites need Debian's packages, and root for namespaces and mounts. Their overlay mounts need volumes beneath them.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --sysctl net.ipv6.conf.all.disable_ipv6=0
      volumes: [/tmp, /cache]
    env:
      EIDER_TESTS_CACHE: /cache
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests read earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
