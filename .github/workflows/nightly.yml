name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  make:
    runs-on: ubuntu-latest
    # The tests need packages of Debian. Real nodes and real Talos need privileges, and a /tmp that is not an overlay.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init --cgroupns host --volume /tmp
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        targets:
          [test-race, test-fuzz FUZZTIME=3m, test-losses, test-robustness, test-mutants, test-fresh, bench, bench-long,
          test-outage, test-soak, test-talos, vulnerabilities, release VERSION=v0.0.0]
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: make ${{ matrix.targets }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failure-${{ strategy.job-index }}
          path: |
            _local/log
            pkg/**/testdata/fuzz
            cmd/**/testdata/fuzz
