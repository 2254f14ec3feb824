name: ci
on:
  push:
    branches: [main]
  pull_request:
  # A release begins with the same tests.
  workflow_call:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-latest
    container:
      image: node:20-bookworm
      options: --init # reaps the orphans of processes that the tests kill
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/cache@v4
        with:
          path: .cache/servers
          key: servers-${{ runner.arch }}-${{ hashFiles('scripts/servers/**', 'scripts/servers.mjs') }}
      # Maven fetches the TLA+ model checker.
      - run: apt-get update && apt-get install --yes --no-install-recommends iproute2 maven
      # The tests fetch MongoDB, MySQL and the newest releases of other servers from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: bash .ci/run
  # The job above covers Node 20, and the nightly run covers the newest Node.
  core:
    strategy:
      fail-fast: false
      matrix:
        node: [22, 24]
    runs-on: ubuntu-latest
    container:
      image: node:${{ matrix.node }}-bookworm
      options: --init
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - run: npm ci --no-audit --no-fund
      - run: npm test
  # As on a developer's machine that isn't Debian: testcontainers runs all servers.
  testcontainers:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    env:
      QL_SERVER_SOURCES: docker
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - run: npm ci --no-audit --no-fund
      - run: npm test
      - run: npm run demo
