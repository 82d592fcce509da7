name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        target:
          - lint
          - docs-site
          # Together, these three are `make test FULL=1 OVN=trixie`.
          - test-namespaces FULL=1 OVN=trixie
          - test-internal FULL=1 OVN=trixie
          - test-rest FULL=1 OVN=trixie
          - test
          - test-readme
          - test-race OVN=trixie
          - test-compat-short
          - test-kernel-short
          - test-provider-short OVN=trixie
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    # The make targets install Debian packages and create network namespaces.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make ${{ matrix.target }}

  lab:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
        with:
          go-version-file: go.mod
      - run: make test-lab
      - run: make test-dist CLIENTS=windows_amd64
