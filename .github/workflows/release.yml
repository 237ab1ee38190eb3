name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
env:
  TAG: ${{ github.ref_name }}
jobs:
  build:
    runs-on: ubuntu-latest
    # The tests need Debian packages. Real nodes need privileges, and a /tmp that is not an overlay.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init --cgroupns host --volume /tmp
    timeout-minutes: 300
    environment: release
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: make verify test test-extended test-node nightly ALL_CASES=1 KUBERNETES=source SUITES="race fuzz vulnerabilities"
      - run: make release VERSION="$TAG" SIGN_KEY=env://COSIGN_PRIVATE_KEY
        env:
          COSIGN_PRIVATE_KEY: ${{ secrets.COSIGN_PRIVATE_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
      - run: make test-node BUNDLE="_local/release/$TAG/fieldplane_${TAG}_bundle.tar"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: _local/release
  publish:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
          path: _local/release
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Push the images, their signatures and the chart
        run: |
          tar -xf "_local/release/$TAG/fieldplane_${TAG}_bundle.tar"
          "fieldplane-$TAG/install.sh" --registry registry.invalid/fieldplane --images-only
      - run: gh release create "$TAG" --draft --verify-tag --generate-notes "_local/release/$TAG"/*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
