name: CI

on:
  push:
    branches: [main]
  pull_request:
  # These runs add the exhaustive repetitions.
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      # As root on Debian, the tests install the tools that they need.
      image: rust:1.95-bookworm
      # Tests mount small file systems and trace system calls. An init process reaps the nodes that they kill.
      options: --init --cap-add SYS_ADMIN --cap-add SYS_PTRACE --security-opt apparmor=unconfined
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      # Provides Consul and etcd; also cargo-deny and Trunk, which would otherwise be compiled.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run
        if: github.event_name == 'push' || github.event_name == 'pull_request'
      - run: cargo xtask test --all
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
