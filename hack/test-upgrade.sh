#!/usr/bin/env bash
# Upgrades from another release, with its own binaries, while a Unit runs, and rolls back.
#
#   hack/test-upgrade.sh COMMIT|TAG
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
previous=${1:?name the release to upgrade from: hack/test-upgrade.sh TAG}

. hack/env.sh
KUBERNETES=source test/build.sh
source=$PWD/_local/previous
programs=$PWD/_local/bin/previous
remove() { [ ! -d "$source" ] || git worktree remove --force "$source"; }
trap 'remove; rm -rf "$programs"' EXIT
remove
git worktree add --detach "$source" "$previous"
mkdir -p "$programs"
(cd "$source" && GOWORK=off hack/build.sh "$programs/" -ldflags "-s -w" ./cmd/fieldplane-apiserver ./cmd/io-probe ./cmd/unit-runtime)
FIELDPLANE_PREVIOUS=previous go test -tags extended -count=1 -run '^TestUpgrade' -v ./test/e2e/units
