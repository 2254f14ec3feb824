name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part:
          - conformance
          - faults
          - volume
          - fleet
          - slow-commits
          - logins
          - exit
          - upgrade
          - adapters
          - stores
          - patroni
          - clusters
          - soak
          - service
          - chaos
          - exhaustive
          - specification
          - mutants
          - properties
          - each-request
          - traffic
          - simulation
          - first-use
          - docs
          - cli-and-others
          - mutants-stores
          - mutants-protocol
          - mutants-membership
          - oldest-drivers
          - newest-drivers
          - newest-node
    runs-on: ubuntu-latest
    container:
      image: node:20-bookworm
      # --init reaps the orphans of processes that the tests kill. The network lab creates namespaces.
      options: --init --privileged
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          # The part "upgrade" builds the last release from the history.
          fetch-depth: 0
      # In a container, the checkout belongs to another user.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v4
        with:
          path: .cache/servers
          key: nightly-servers-${{ runner.arch }}-${{ hashFiles('scripts/servers/**', 'scripts/servers.mjs') }}
      # Maven fetches the TLA+ model checker.
      - run: apt-get update && apt-get install --yes --no-install-recommends iproute2 maven
      # Go builds Porcupine, the second checker of the chaos tests.
      - uses: actions/setup-go@v5
        with:
          go-version: "1.21"
          cache: false
      # The tests fetch MongoDB, MySQL and the newest releases of other servers from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: npm ci --no-audit --no-fund
      - run: npm run test:nightly -- ${{ matrix.part }}
  # An hour of search: all states of small worlds, then random ones, then real servers.
  search:
    runs-on: ubuntu-latest
    container:
      image: node:20-bookworm
      options: --init # reaps the orphans of processes that the tests kill
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: actions/cache@v4
        with:
          path: .cache/servers
          key: nightly-servers-${{ runner.arch }}-${{ hashFiles('scripts/servers/**', 'scripts/servers.mjs') }}
      # Maven fetches the TLA+ model checker.
      - run: apt-get update && apt-get install --yes --no-install-recommends iproute2 maven
      # Go builds Porcupine, the second checker of the chaos tests.
      - uses: actions/setup-go@v5
        with:
          go-version: "1.21"
          cache: false
      # The tests fetch MongoDB, MySQL and the newest releases of other servers from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: npm ci --no-audit --no-fund
      - run: npm run spec
      - run: npm run sim -- --minutes 20
        if: always()
      - run: npm run chaos -- --minutes 20
        if: always()
      - run: npm run chaos -- --moves 3
        if: always()
      # The seed of a finding, and its histories.
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: chaos
          path: .cache/chaos
          include-hidden-files: true
          if-no-files-found: ignore
