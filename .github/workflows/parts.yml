# Runs the parts of a list in .ci/parts.sh side by side. make check PART=NAME repeats one on any machine.
name: Parts

on:
  workflow_call:
    inputs:
      list:
        type: string
        required: true

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          parts=$(.ci/test --list "$LIST" | jq -cRn '[inputs]')
          echo "parts=$parts" >>"$GITHUB_OUTPUT"
        env:
          LIST: ${{ inputs.list }}

  part:
    needs: list
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    # The tests use Debian's builds of Chromium, the proxies and PostgreSQL. They create network
    # namespaces and start a container engine, which needs the privileges.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes:
        - temporary:/tmp # for the engine's data, because an overlay file system cannot lie on another one
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the checks of compatibility build the last release
          persist-credentials: false
      - uses: ./.github/actions/prepare
      # With cgroup v2, only a group without processes can give memory limits to the groups below it.
      - if: matrix.part == 'compose' || matrix.part == 'images' || matrix.part == 'release'
        working-directory: /sys/fs/cgroup
        run: |
          mkdir job
          processes=$(cat cgroup.procs)
          for pid in $processes; do [ ! -e "/proc/$pid" ] || echo "$pid" >job/cgroup.procs; done
          echo "+cpu +memory +pids" >cgroup.subtree_control
      - run: make check PART=${{ matrix.part }}
        env:
          LATER_PARTS: ${{ needs.list.outputs.parts }} # so that no two jobs run the same test
