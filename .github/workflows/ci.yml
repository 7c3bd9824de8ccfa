# The targets of .ci/run, and beside them the second lane, on GitHub's runners.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod
      - run: make check

  lane-1:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod
      - uses: mamba-org/setup-micromamba@v3
      # Tests and Chromium's sandbox need user namespaces, which Ubuntu 24.04 restricts by default.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: make test
      - run: make test-lane-1

  lane-2:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod
      - uses: mamba-org/setup-micromamba@v3
      # Tests and Chromium's sandbox need user namespaces, which Ubuntu 24.04 restricts by default.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: make test-lane-2

  # The first of the two builders: docs/developing/releasing.md.
  release:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: [check, lane-1, lane-2]
    runs-on: ubuntu-24.04
    environment: release
    container:
      image: debian:12 # the server needs a C library as new as the one that it was linked with
      options: --privileged # the images are built in a chroot, and one of them under QEMU
    timeout-minutes: 240 # it waits for the second builder
    steps:
      - run: apt-get update && apt-get install -y ca-certificates git make
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod
          cache: false # a release uses nothing that another job has built
      - run: make release
        env:
          RELEASE_URL: ${{ vars.RELEASE_URL }}
          RELEASE_CA_URL: ${{ vars.RELEASE_CA_URL }}
          RELEASE_TOKEN: ${{ secrets.RELEASE_TOKEN }}
          RELEASE_AUDITOR_TOKEN: ${{ secrets.RELEASE_AUDITOR_TOKEN }}
          RELEASE_TRUST: deploy/release/trust # with this, a missing CA is an error instead of a test release
      - uses: actions/upload-pages-artifact@v5
        with:
          path: dist/release

  publish:
    needs: release
    runs-on: ubuntu-24.04
    environment: github-pages
    permissions:
      contents: write
      id-token: write
      pages: write
    timeout-minutes: 30
    steps:
      - uses: actions/deploy-pages@v5
      # The site has only the newest release, so each release's downloads are also kept with its tag.
      - uses: actions/download-artifact@v8
        with:
          name: github-pages
      - run: |
          tar -xf artifact.tar
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." download/* apt/pool/* rpm/packages/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
