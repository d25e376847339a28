# Publishes the release of a tag. CONTRIBUTING.md runs the same targets on any machine.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency: release-${{ github.ref }}

jobs:
  # A wrong tag fails here, within a minute.
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: .ci/tag --check "$GITHUB_REF_NAME"

  check:
    needs: tag
    uses: ./.github/workflows/parts.yml
    with:
      list: prerelease

  publish:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
    env:
      REGISTRY: ghcr.io/${{ github.repository_owner }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true
          cache: false # a release contains nothing that another job has compiled
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends libokhttp-java junit4
      - run: |
          (umask 077 && echo "$KEY" >"$RUNNER_TEMP/key")
          make release SIGNING_KEY="${KEY:+$RUNNER_TEMP/key}"
          rm "$RUNNER_TEMP/key"
        env:
          KEY: ${{ secrets.SIGNING_KEY }}
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: make publish TAG="$GITHUB_REF_NAME" GITHUB="$GITHUB_REPOSITORY"
        env:
          GH_TOKEN: ${{ github.token }}
