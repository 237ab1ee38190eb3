#!/usr/bin/env bash
# Upgrades from another release, with its own binaries, while a Unit runs. It rolls back if both have the same store format.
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
ln -s ../kubectl "$programs/"
format_in() { grep -rh '^const Format = ' "$1/pkg/etcd"; }
[ "$(format_in .)" = "$(format_in "$source")" ] || export FIELDPLANE_NEW_FORMAT=true
# Each test needs its own cluster, because the previous release may refuse a store that this one has used.
for name in TestUpgradeHoldsNoUnit TestUpgradeKeepsTheQueueForMosquitto; do
	FIELDPLANE_PREVIOUS=previous go test -tags extended -count=1 -run "^$name\$" -v ./test/e2e/units
done
