#!/usr/bin/env bash
# Publishes the files of make release: images, signatures and chart to the registry, and all files to a draft of the
# release page. Log in to the registry and to gh first.
#
#   hack/publish.sh VERSION
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
version=${1:?name the release, for example hack/publish.sh v0.1.0}
release=_local/release/$version
[ -e "$release/SHA256SUMS.sig" ] || { echo "publish: $release is not a signed release. Run make release with SIGN_KEY." >&2 && exit 1; }

bundle=$(mktemp -d)
trap 'rm -r "$bundle"' EXIT
tar -xf "$release/fieldplane_${version}_bundle.tar" -C "$bundle" --strip-components 1
"$bundle/install.sh" --registry registry.invalid/fieldplane --images-only
gh release create "$version" --draft --verify-tag --generate-notes "$release"/*
