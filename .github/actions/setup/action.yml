name: Set up
description: Installs Go, Node.js and micromamba. The make targets install everything else.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version-file: go.mod
        cache: false
    # Each job compiles other packages, so each has its own cache.
    - uses: actions/cache@v4
      with:
        key: go-${{ github.workflow }}-${{ strategy.job-index }}-${{ hashFiles('**/go.sum', 'hack/env.sh') }}
        path: |
          ~/.cache/go-build
          ~/go/pkg/mod
    - uses: actions/setup-node@v5
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # In a container, the checkout belongs to another user.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
