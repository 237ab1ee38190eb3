#!/usr/bin/env bash
# Runs a test binary against new machines with real Talos, in their own network namespace. It needs root, and build.sh must have run.
#
#   go test -exec "$PWD/test/talos/run.sh MODULE MACHINES" ./test/talos/PACKAGE
#
# MODULE is an argument of build.sh, or qemu. MACHINES is their number. Their logs stay in _local/log/talos/MODULE/PACKAGE-MACHINES.
set -euo pipefail
source=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
module=$1
count=$2
shift 2

logs=$source/_local/log/talos/$module/$(basename "$1" .test)-$count
rm -rf "$logs"
data=$(mktemp -d)
trap 'rm -rf "$data"' EXIT
"$source/test/node/isolate.sh" "$source/_local/talos/bin/containers" \
	-count "$count" -source "$source" -talos "$source/_local/talos/$module" -data "$data" -logs "$logs" "$@"
