# The checks that tests/run cannot make on one Debian machine: NixOS, and the static binaries on their own processors.
name: Platforms

on:
  push:
    branches: [main]
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  nix:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - uses: cachix/install-nix-action@630ae543ea3a38a9a4166f03376c02c50f408342 # v31.11.0
        with:
          enable_kvm: true
      - run: tests/nix/nixos
      - run: nix flake check --print-build-logs
      - run: nix build --no-link .#image

  binary:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - run: .github/install-rust
      - run: EIDER_COMMIT=${GITHUB_SHA::12} packaging/build-binary
      - name: Chat on Debian, whose client the other tests use too
        run: >-
          docker run --rm --privileged --volume "$PWD:/eider" --workdir /eider debian:bookworm
          sh -c 'tests/install python3 iproute2 go-sendxmpp && tests/packages/binary target/static/*/eider'
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: binary-${{ matrix.architecture }}
          path: target/static
          retention-days: 7
