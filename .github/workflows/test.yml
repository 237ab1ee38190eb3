name: Test
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true
jobs:
  make:
    runs-on: ubuntu-latest
    # The tests need Debian packages. Real nodes need privileges, and a /tmp that is not an overlay.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init --cgroupns host --volume /tmp
    timeout-minutes: 70
    strategy:
      fail-fast: false
      matrix:
        targets: [verify, test, test-extended, test-node]
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: make ${{ matrix.targets }} KUBERNETES=source
