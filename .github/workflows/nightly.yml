# make check PART=nightly runs the same on any machine, with its versions of Go and Node.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    strategy:
      fail-fast: false
      matrix:
        include: # the oldest supported versions, and the newest ones
          - {go: "1.26", node: "20"}
          - {go: "1.27", node: "latest"}
    uses: ./.github/workflows/parts.yml
    with:
      list: nightly
      go: ${{ matrix.go }}
      node: ${{ matrix.node }}
