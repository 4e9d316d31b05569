# The gate for each change, and the full run once a week or on request: docs/development/testing.md.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * 0'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # These need only Node.js.
  basic:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        command: [npm run check, npm test, npm test -- medium, npm test -- computing]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci
      - run: ${{ matrix.command }}

  systems:
    name: npm test on ${{ matrix.os }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci
      - run: npm test

  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: docker build -t dcache . && docker run --rm dcache --version

  test:
    name: ${{ matrix.steps }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.steps == 'gate' && 90 || 355 }}
    strategy:
      fail-fast: false
      matrix:
        steps: >-
          ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '["gate"]' ||
          '["check fast medium versions", "processes", "simulations", "zoo", "systems redis compare", "chaos-memory chaos-threads chaos-durable chaos-platform"]') }}
    container:
      # Debian 12 has the version of Redis that the tests compare with.
      image: node:26-bookworm
      # Tests create network namespaces, mount small disks, and trace system calls.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build the released versions.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Check out the conformance suites
        run: |
          node scripts/test/fetch-conformance.mjs "$RUNNER_TEMP/conformance"
          echo "CONFORMANCE_DIR=$RUNNER_TEMP/conformance" >> "$GITHUB_ENV"
      - if: matrix.steps == 'gate'
        run: .ci/run
      - if: matrix.steps != 'gate'
        run: npm run test:full -- ${{ matrix.steps }}
