# The gate that every change must pass. make gate runs the same on any machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # As a newcomer runs it: without root, and with only Go and Node.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: make test

  # The first command of the README, with the make and the bash of macOS.
  macos:
    runs-on: macos-15
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - run: |
          make dev &
          dev=$!
          until curl -fs http://127.0.0.1:4000/readyz; do
            kill -0 "$dev"
            sleep 1
          done
          curl -fsS http://127.0.0.1:4000/ | grep '<title>Skein</title>'
          bin/skein verify --via socket --subscribers 20 --topics 2 --rate 20 --duration 5s
          kill "$dev"

  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: golang:1.27-bookworm # the tests use Debian's builds of Redis and Chromium
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the checks of compatibility read the last release
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          save-cache: ${{ github.event_name == 'push' }}
      - run: .ci/run
