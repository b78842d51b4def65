# Publishes a tag. See "Publishing" in docs/develop/building.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  REGISTRY: ${{ vars.REGISTRY }}

jobs:
  tag:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - run: packaging/check-tag "$GITHUB_REF_NAME"
      - run: echo "${REGISTRY:?set this repository variable to the host of the GitHub container registry}"

  test:
    needs: tag
    uses: ./.github/workflows/test.yml

  platforms:
    needs: tag
    uses: ./.github/workflows/platforms.yml

  publish:
    needs: [test, platforms]
    # The system that compiled the binaries, because the SBOM names its C library.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      attestations: write
      contents: write
      id-token: write
      packages: write
    env:
      # In a private repository, attestations need GitHub Enterprise Cloud.
      CAN_ATTEST: ${{ !github.event.repository.private }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          pattern: binary-*
          merge-multiple: true
          path: target/static
      # Artifacts lose their file modes.
      - run: chmod +x target/static/*/eider
      - run: .github/install-rust
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version-file: .python-version
      - run: tests/install rpm
      - run: packaging/release target/upload amd64=target/static/amd64/eider arm64=target/static/arm64/eider
      - run: PYTHONPATH=tests/common python3 tests/packages/contents.py target/upload target/static/amd64/eider
      - if: env.CAN_ATTEST == 'true'
        uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-checksums: target/upload/SHA256SUMS
      # Skopeo, Helm and the attestations all read Docker's credentials.
      - run: docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
        env:
          GH_TOKEN: ${{ github.token }}
      - id: push
        run: packaging/push target/upload "$REGISTRY/$GITHUB_REPOSITORY" >>"$GITHUB_OUTPUT"
      - if: env.CAN_ATTEST == 'true'
        uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-name: ${{ steps.push.outputs.image }}
          subject-digest: ${{ steps.push.outputs.image-digest }}
          push-to-registry: true
      - if: env.CAN_ATTEST == 'true'
        uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-name: ${{ steps.push.outputs.chart }}
          subject-digest: ${{ steps.push.outputs.chart-digest }}
          push-to-registry: true
      - run: packaging/check-tag "$GITHUB_REF_NAME" >target/notes.md
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file target/notes.md target/upload/*
        env:
          GH_TOKEN: ${{ github.token }}
