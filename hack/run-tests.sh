#!/usr/bin/env bash
# Runs suites of tests side by side. It prints a line for each package, and then the failures and the counts. The time
# of each test is in _local/log/SUITE.json.
#
#   hack/run-tests.sh unit|integration|extended|race|node|quirks|acceptance...
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

suite_unit() {
	# Compiler and linker get only the processor time that running tests leave.
	go test -json -toolexec 'nice -n 19 env GOGC=400' -p 4 -parallel 16 ./apis/... ./cmd/... ./hack/... ./pkg/...
}

# Go cannot cache these results, because it does not know the programs that the tests start.
suite_integration() {
	cd test
	# Both settings save processor time in the host clusters.
	export GOGC=300 ETCD_UNSAFE_NO_FSYNC=true
	# The longest packages start first. More than four clusters overload two cores.
	go test -json -count=1 -timeout 30m -p 4 -parallel 4 ./e2e/... ./integration/... \
		$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | grep -vE '/(bench|node)$')
}

# Tests in files with the build tag "extended" need root, programs other than Go, or several minutes.
suite_extended() {
	local module names packages failed=0
	for module in . test; do
		(
			cd $module
			names=$(files_with '^//go:build extended' | xargs grep -ohP '^func \KTest\w+' | paste -sd'|')
			# The acceptance test takes longest and mostly waits. So it starts first, beside three other packages.
			packages=$(packages_with '^//go:build extended')
			go test -json -count=1 -timeout 45m -p 4 -parallel 4 -tags extended -run "^($names)\$" \
				$(grep /acceptance <<<"$packages") $packages
		) || failed=1
	done
	go -C hack/release test -json ./... || failed=1
	return $failed
}

# The race detector makes tests many times slower. With -short, exhaustive tests try fewer cases.
suite_race() {
	CGO_ENABLED=1 go test -json -race -short -timeout 20m -parallel 8 \
		./pkg/driver/... ./pkg/field/... ./pkg/controllers/... ./pkg/journal/... ./pkg/talos/... ./pkg/console/... \
		./cmd/io-probe/... ./cmd/unit-runtime/...
}

suite_node() {
	cd test
	go test -json -count=1 -timeout 20m -exec "$PWD/node/isolate.sh" ./node
}

# These two suites start their own machines with real Talos.
suite_quirks() {
	cd test
	local failed=0
	go test -json -count=1 -timeout 40m -exec "$PWD/talos/run.sh 1" ./talos/quirks || failed=1
	# The steps for one machine follow here, because two cores are too few for a sixth machine.
	go test -json -count=1 -timeout 40m -tags extended -exec "$PWD/talos/run.sh 1" ./talos/acceptance -run ClusterLives || failed=1
	return $failed
}

suite_acceptance() {
	cd test
	local versions=(../_local/talos/kubernetes/*)
	go test -json -count=1 -timeout 60m -tags extended -exec "$PWD/talos/run.sh 4" ./talos/acceptance \
		-endpoint=https://10.5.0.1:6443 -upgrade-kubernetes="${versions[-1]##*/}"
}

# files_with prints the test files of the current module that have a matching line.
files_with() { grep -rl --include='*_test.go' --exclude-dir={test,_local,node_modules} "$1" .; }
packages_with() { files_with "$1" | xargs dirname | sort -u; }

if [ "${1:-}" = --json ]; then
	shift
	suites=() failed=0
	for suite; do
		# A job in the background ignores Ctrl-C unless it resets that.
		(trap - INT && "suite_$suite") &
		suites+=($!)
	done
	for pid in "${suites[@]}"; do wait "$pid" || failed=1; done
	exit $failed
fi

for suite in "${@:-}"; do
	declare -F "suite_$suite" >/dev/null || { echo "usage: hack/run-tests.sh unit|integration|extended|race|node|quirks|acceptance..." >&2 && exit 2; }
done
. hack/env.sh
mkdir -p _local/log
exec "$(go -C hack/tools tool -n gotestsum)" --format pkgname --format-hide-empty-pkg --jsonfile "_local/log/$(IFS=- && echo "$*").json" \
	--raw-command -- hack/run-tests.sh --json "$@"
