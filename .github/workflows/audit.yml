name: Audit

on:
  schedule:
    - cron: "17 5 * * 1"
  push:
    branches: [main]
    paths: ["**/go.mod", "**/go.sum", "**/package-lock.json", .github/workflows/audit.yml]
  pull_request:
    paths: ["**/go.mod", "**/go.sum", "**/package-lock.json", .github/workflows/audit.yml]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    # govulncheck also checks the standard library, so use the Go of the release workflow.
    container: golang:1.26-bookworm
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make audit
