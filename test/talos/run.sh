#!/usr/bin/env bash
# Runs a test program against new machines with real Talos, in a network of their own. It needs root, and build.sh must have run.
#
#   go test -exec "$PWD/talos/run.sh MACHINES" ./talos/PACKAGE
#
# MACHINES is their number. Their logs stay in _local/log/talos/PACKAGE-MACHINES.
set -euo pipefail
source=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
count=$1
shift

logs=$source/_local/log/talos/$(basename "$1" .test)-$count
rm -rf "$logs"
data=$(mktemp -d)
trap 'rm -rf "$data"' EXIT
"$source/test/node/isolate.sh" "$source/_local/talos/bin/containers" \
	-count "$count" -source "$source" -data "$data" -logs "$logs" "$@"
