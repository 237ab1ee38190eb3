#!/usr/bin/env bash
# Prepares test suites, and runs them. They run one after the other, because the product detects
# the delays of an overloaded machine as failures. The time of each test is in _local/log/SUITE.json.
#
#   hack/run-tests.sh SUITE...
#
# SEED is the first seed of the robustness test and the seed of the fuzzer. The default is 1.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
repo=$PWD
. hack/env.sh

# With -short, testkit.Cases selects fewer cases, and testkit.Nightly skips its test. make nightly sets ALL_CASES.
short=-short
[ -z "${ALL_CASES:-}" ] || short=-short=false

# The suites of make test.

suite_unit() {
	report unit_tests
}

unit_tests() {
	local directory cached=() uncached=()
	for directory in $(unit_directories); do
		# Go's cache does not see files outside the module, so tests that read them always run.
		if [[ $directory = test/* ]] && grep -qF '"../..' "$directory"/*.go; then
			uncached+=("./$directory")
		else
			cached+=("./$directory")
		fi
	done
	without_clusters -skip "$(marked_names)" "${cached[@]}" || failed=1
	without_clusters -skip "$(marked_names)" -count=1 "${uncached[@]}"
}

# unit_directories lists the packages that have tests without a build tag. go list would download 400 MB that they do not need.
unit_directories() {
	# hack/release is another module, and the others start clusters.
	grep_tests -LE '^//go:build .*(extended|robustness)' | xargs dirname | sort -u | grep -vxE 'hack/release|test/(bench|integration|node)'
}

suite_integration() {
	test/build.sh
	report with_clusters -timeout 10m "$short" -skip "$(marked_names)" ./test/integration
}

# The other suites of .ci/run.

suite_extended() {
	hack/prerequisites.sh extended
	build_with_newest_kubernetes
	# Its test would compile it while other clusters run.
	GOWORK=off go -C test/interop/gitops/argo build -o "$repo/_local/bin/argo"
	build_release demo
	report extended_tests
}

extended_tests() {
	local packages product=(./apis ./artifacts ./cmd ./generated ./hack ./pkg)
	mapfile -t packages < <(marked_packages | grep -v /integration$)
	without_clusters -count=1 -run "$(marked_names)" "${packages[@]}" || failed=1
	with_clusters -timeout 10m "$short" -run "$(marked_names)" ./test/integration || failed=1

	# Run three packages at a time. With four clusters on two cores, a server can be so slow that START expires.
	local flags=(-timeout 45m -p 3 -parallel 4 -tags extended -exec "$repo/hack/unless-passed.sh")
	# No request may end the server, so these tests run again with all their cases.
	local hostile='^(FuzzRequests|TestLimitsHoldOnEveryRoute)$'
	mapfile -t packages < <(extended_packages "${product[@]}")
	uncached_test "${flags[@]}" -run "$(extended_names "${product[@]}")|$hostile" "${packages[@]}" || failed=1
	GOWORK=off go -C hack/release test -json -count=1 -exec "$repo/hack/unless-passed.sh" . || failed=1
	mapfile -t packages < <(extended_packages ./test)
	# The longest packages start first. Go ignores their second mention.
	with_clusters "${flags[@]}" "$short" -run "$(extended_names ./test)" ./test/{e2e/units,demo/fieldplane-local,talos/acceptance} \
		./test/e2e/{lifecycle,server,chain,console,outputs,controlroom} ./test/interop/opcua "${packages[@]}"
}

suite_node() {
	hack/prerequisites.sh node
	test/node/build.sh
	build_release images
	[ -z "${BUNDLE:-}" ] || export RERUN=1
	report uncached_test -timeout 20m -exec "$repo/hack/unless-passed.sh $repo/test/node/isolate.sh" ./test/node
}

# The other suites of make nightly.

suite_race() {
	hack/prerequisites.sh race
	# The race detector makes tests many times slower, so they try fewer cases.
	CGO_ENABLED=1 report go test -json -race -short -timeout 20m -parallel 8 \
		./pkg/{driver,device,ioprobe,unitruntime,podapi,plantconfig,controllers,journal,talos,frontend,console}/... ./cmd/{io-probe,unit-runtime}/...
}

suite_fuzz() {
	hack/fuzz.sh "${FUZZTIME:-2000x}"
}

# It also writes docs/reference/losses.md.
suite_losses() {
	hack/prerequisites.sh extended
	build_with_newest_kubernetes
	FIELDPLANE_LOSSES=pairs report uncached_test -tags extended -timeout 60m -run TestOutputsAreHeldWhateverIsLost ./test/e2e/units
}

# It also writes docs/reference/faults.md.
suite_faults() {
	build_with_newest_kubernetes
	report with_clusters -tags extended,robustness -timeout 30m -run TestFaultsRaiseFewAlarms ./test/demo/fieldplane-local
}

suite_robustness() {
	build_with_newest_kubernetes
	go test -count=1 -run TestLostRuntimeStartsNothingTwice ./test/robustness/fast -all-losses
	go test -count=1 -timeout 90m -run TestOwedStopsAreNeverForgotten ./test/robustness/fast -all-stories
	GOGC=300 ETCD_UNSAFE_NO_FSYNC=true go test -tags robustness -count=1 -timeout 0 -v ./test/robustness/real \
		-duration "${DURATION:-20m}" -seed "${SEED:-1}" -batch "${BATCH:-10}"
}

suite_mutants() {
	# Other seeds may miss a mutant.
	SEED=1 go test -tags robustness -count=1 -timeout 45m -v ./test/robustness/mutants
}

suite_outage() {
	hack/prerequisites.sh extended
	report uncached_test -tags extended -timeout 20m -parallel 4 -run TestSilentCut ./test/interop/mqtt -cut 10m
}

suite_soak() {
	build_with_newest_kubernetes
	go test -tags robustness -count=1 -timeout 0 -v ./test/soak -duration "${DURATION:-2h}"
}

suite_talos() {
	hack/prerequisites.sh talos
	build_with_newest_kubernetes
	test/talos/build.sh programs programs-1.14
	build_release images
	report talos_tests
}

# Both halves start their own machines with real Talos. Two cores are too few for a sixth machine.
talos_tests() {
	local versions=(_local/talos/kubernetes/*) run=$repo/test/talos/run.sh
	local upgrade=-upgrade-kubernetes=${versions[-1]##*/}
	# A background job ignores Ctrl-C unless it resets that.
	(
		trap - INT
		uncached_test -timeout 75m -tags extended -exec "$run programs 4" ./test/talos/acceptance -endpoint=https://10.5.0.1:6443 "$upgrade"
	) &
	uncached_test -timeout 40m -exec "$run programs 1" ./test/talos/quirks || failed=1
	uncached_test -timeout 90m -tags extended -exec "$run programs 1" ./test/talos/acceptance -run ClusterLives "$upgrade" || failed=1
	# The previous Talos gets neither the slow checks of the static pods nor the steps that begin in the format of 1.13.
	uncached_test -timeout 25m -exec "$run programs-1.14 1" ./test/talos/quirks -run 'Quirks/(medium|configuration|1.13|refuse|etcd)' ||
		failed=1
	uncached_test -timeout 60m -tags extended -exec "$run programs-1.14 1" ./test/talos/acceptance -run ClusterLives -skip '/format_of' ||
		failed=1
	wait $!
}

suite_disks() {
	hack/prerequisites.sh disks
	build_with_newest_kubernetes
	test/talos/build.sh programs programs-1.14
	test/talos/qemu/build.sh
	build_release images
	report uncached_test -timeout 90m -tags extended,robustness -exec "$repo/test/talos/run.sh qemu 1" ./test/talos/acceptance \
		-run TestOnlyApprovedDisksAreErased
}

suite_fresh() {
	hack/test-fresh.sh
}

suite_vulnerabilities() {
	hack/vulnerabilities.sh
}

# uncached_test bypasses Go's test cache, which does not track the binaries that a test starts.
uncached_test() { go test -json -count=1 "$@"; }

without_clusters() {
	# One more job keeps the CPUs busy while a test waits.
	TMPDIR=${TMPDIR:-$(fast_directory)} GOGC=400 \
		go test -json -p "$(build_jobs $(($(nproc) + 1)) '')" -parallel 8 -timeout 30m "$short" "$@"
}

# fast_directory prints a directory for temporary files. It prefers /dev/shm, where fsync does not wait for a disk. That directory must
# have 4 GiB free, and must allow programs to run.
fast_directory() {
	findmnt -nbo AVAIL,OPTIONS /dev/shm 2>/dev/null |
		awk '{ usable = $1 >= 4 * 2^30 && $2 !~ /noexec/ } END { print (usable ? "/dev/shm" : "/tmp") }'
}

# Both settings save CPU time in the host clusters.
with_clusters() { GOGC=300 ETCD_UNSAFE_NO_FSYNC=true uncached_test "$@"; }

build_with_newest_kubernetes() { KUBERNETES=source test/build.sh; }

build_release() {
	PATH=$repo/_local/release-tools/bin:$PATH GOWORK=off go -C hack/release run . "$1" -development -platforms "linux/$(go env GOARCH)"
}

# The pattern leaves out _local, which can have the checkout of another commit.
grep_tests() { grep -r --include='*_test.go' --exclude-dir={node_modules,testdata} "$@" -- [a-z]*/; }

# These functions find the tests with the build tag "extended" in the given directories.
extended_files() { grep -rl --include='*_test.go' --exclude-dir=node_modules '^//go:build extended' "$@"; }
extended_packages() { extended_files "$@" | xargs dirname | sort -u; }
extended_names() { echo "^($(extended_files "$@" | xargs grep -ohP '^func \KTest\w+' | sort -u | paste -sd'|'))\$"; }

# These functions find the slow tests, which have the line //test:extended above them. make test-extended runs them instead of make test.
# go test selects by name, so both targets treat all tests with such a name alike.
marked() { grep_tests -hx -A1 //test:extended | grep -oP '^func \K\w+' | sort -u | paste -sd'|'; }
marked_names() { echo "^($(marked))\$"; }
marked_packages() { grep_tests -lE "^func ($(marked))\(" | xargs dirname | sort -u | sed 's|^|./|'; }

# report runs a command that prints the JSON of go test. It prints a line for each package, then the skipped tests, the failures
# and the counts, which it also saves for hack/test-total.sh. The command sets failed=1 to continue after a failure.
report() {
	local gotestsum=$repo/_local/bin/gotestsum failed=0
	# go tool ignores the compiler settings, and would compile the standard library again.
	GOWORK=off go -C hack/tools build -o "$gotestsum" gotest.tools/gotestsum
	mkdir -p _local/log
	local save_counts="sh -c 'echo \$TESTS_TOTAL \$TESTS_FAILED \$TESTS_SKIPPED >>_local/log/test-counts'"
	{ "$@" && exit $failed; } | "$gotestsum" --format pkgname --format-hide-empty-pkg --jsonfile "_local/log/$suite.json" \
		--post-run-command "$save_counts" --raw-command -- cat
}

# show_progress prints a line every 30 s, until its input is closed. Compiling and slow packages print nothing for minutes.
show_progress() {
	local finished
	SECONDS=0
	while read -rt 30 || [ $? -gt 128 ]; do
		finished=$(grep -scE '"Action":"(pass|fail|skip)".*"Test":' "_local/log/$suite.json") || true
		printf '   %s: %d:%02d min%s\n' "$suite" $((SECONDS / 60)) $((SECONDS % 60)) "${finished:+, $finished tests finished}"
	done
}

for suite in "${@:-}"; do
	if ! declare -F "suite_$suite" >/dev/null; then
		echo "run-tests: unknown suite \"$suite\". Choose from: $(compgen -A function suite_ | sed 's/^suite_//' | xargs)" >&2
		exit 2
	fi
done
for suite; do
	echo "== $suite"
	rm -f "_local/log/$suite.json"
	exec 3> >(show_progress)
	("suite_$suite") 3>&-
	exec 3>&-
done
