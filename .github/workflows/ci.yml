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
