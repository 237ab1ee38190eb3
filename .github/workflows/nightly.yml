name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The first seed
        default: "1"
permissions:
  contents: read
jobs:
  make:
    runs-on: ubuntu-latest
    # The tests need Debian packages. Real nodes and real Talos need privileges, and a /tmp that is not an overlay.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init --cgroupns host --volume /tmp
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        targets:
          [nightly SUITES=race, nightly SUITES=fuzz FUZZTIME=3m, nightly SUITES=losses, nightly SUITES=outage, nightly SUITES=soak,
          nightly SUITES=faults, nightly SUITES=fresh, nightly SUITES=vulnerabilities, test-robustness, test-mutants, test-talos, bench,
          test-disks, bench RUN=Long, nightly SUITES=unit, nightly SUITES=integration, nightly SUITES=extended, release VERSION=v0.0.0]
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: make ${{ matrix.targets }}
        env:
          SEED: ${{ inputs.seed || 1 }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failure-${{ strategy.job-index }}
          path: |
            _local/log
            pkg/**/testdata/fuzz
            cmd/**/testdata/fuzz
