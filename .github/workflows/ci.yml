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

  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: golang:1.26-bookworm # the tests use Debian's builds of Redis and Chromium
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the checks of compatibility read the releases
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          save-cache: ${{ github.event_name == 'push' }}
      - run: .ci/run
