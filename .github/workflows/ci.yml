# Each job calls one target of the Makefile, so a failure can be repeated on any machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 5 * * 1" # vulnerabilities become known without a commit

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - run: make test

  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: [lint, race, deploy, cluster, e2e, fleet, manual, clients, compose, package, release, cost]
    # The tests use Debian's builds of Chromium, the proxies and PostgreSQL. They create network
    # namespaces and start a container engine, which needs the privileges.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the checks of compatibility build the releases
          persist-credentials: false
      - run: for folder in "$GITHUB_WORKSPACE" "$GITHUB_WORKSPACE/.git"; do git config --global --add safe.directory "$folder"; done
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/skein-build
            ~/.cache/go-build
            /go/pkg/mod
          key: ${{ matrix.part }}-${{ hashFiles('go.sum', '.ci/lib.sh', '.ci/tool', '.ci/pinned/**/*.sum') }}
      # With cgroup v2, only a group without processes can give memory limits to the groups below it.
      - if: matrix.part == 'compose' || matrix.part == 'release'
        working-directory: /sys/fs/cgroup
        run: |
          mkdir job
          processes=$(cat cgroup.procs)
          for pid in $processes; do [ ! -e "/proc/$pid" ] || echo "$pid" >job/cgroup.procs; done
          echo "+cpu +memory +pids" >cgroup.subtree_control
      - run: make check PART=${{ matrix.part }}

  vuln:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true # the standard library is scanned too
      - run: make vuln
