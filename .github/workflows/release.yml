name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions: {}

jobs:
  # The build runs third-party tools, so it cannot write to the repository.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: golang:1.26-bookworm
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          fetch-depth: 0 # Go takes the version from the tags
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Read the release notes
        run: |
          mkdir -p bin
          hack/release-notes.sh "$GITHUB_REF_NAME" >bin/release-notes.md
      - run: make dist
      - name: Check that the version is the tag
        run: |
          bin/ovn-vpc --version
          test "$(bin/ovn-vpc --version | head -n 1)" = "ovn-vpc $GITHUB_REF_NAME"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release
          path: |
            bin/release-notes.md
            dist/
          if-no-files-found: error

  draft:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes-file bin/release-notes.md dist/*
