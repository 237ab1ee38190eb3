#!/usr/bin/env bash
# Runs each fuzz target. Go writes an input that fails to the package's testdata/fuzz: commit it with the fix.
#
#   hack/fuzz.sh TIME   the time for each target, such as 5m, or its number of inputs, such as 1000x
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. hack/env.sh

# Go has no flag for the fuzzer's seed. The inputs also depend on its cache, and on the order of its workers.
export GODEBUG=${GODEBUG:+$GODEBUG,}fuzzseed=${SEED:-1}

failed=0
while IFS=: read -r file target; do
	echo "fuzz: $(dirname "$file") $target"
	output=$(go test -run '^$' -fuzz "^$target\$" -fuzztime "$1" -fuzzminimizetime 100x "./$(dirname "$file")" 2>&1) ||
		{ echo "$output" && failed=1; }
done < <(grep -roP --include='*_test.go' '^func \KFuzz\w+' apis cmd pkg | sort)
exit $failed
