name: Prepare
description: Adds Node, micromamba and the caches to a container of the image golang, after the checkout.

inputs:
  save-cache:
    description: Whether this job writes the cache that all jobs read. A repository has only 10 GB for its caches.
    default: "false"

runs:
  using: composite
  steps:
    - shell: bash
      run: |
        for folder in "$GITHUB_WORKSPACE" "$GITHUB_WORKSPACE/.git"; do
          git config --global --add safe.directory "$folder"
        done
        apt-get update && apt-get install -y --no-install-recommends bzip2
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - if: inputs.save-cache != 'true'
      uses: actions/cache/restore@v6
      with: # the same as below, because the paths are part of a cache's identity
        path: |
          ~/.cache/skein-build
          ~/.cache/go-build
          /go/pkg/mod
        key: gate-${{ hashFiles('go.sum', '.ci/lib.sh', '.ci/tool', '.ci/pinned/**/*.sum') }}
        restore-keys: gate-
    - if: inputs.save-cache == 'true'
      uses: actions/cache@v6
      with:
        path: |
          ~/.cache/skein-build
          ~/.cache/go-build
          /go/pkg/mod
        key: gate-${{ hashFiles('go.sum', '.ci/lib.sh', '.ci/tool', '.ci/pinned/**/*.sum') }}
