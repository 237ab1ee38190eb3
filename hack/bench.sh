#!/usr/bin/env bash
# Builds the binaries, runs the benchmarks and prints their table.
#
#   hack/bench.sh REGEXP PREVIOUS
#   hack/bench.sh --page            writes the last complete run into docs/reference/performance.md
#
# REGEXP selects benchmarks. PREVIOUS is a commit or a directory like _local/bin: its binaries are measured instead. Both may be empty.
# The REGEXP Plant selects the rows for 20 and 200 Units.
# The REGEXPs Cost and Long select plain Go benchmarks that are not in the table. A complete run includes those of Cost.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
run=${1:-} previous=${2:-}

# The compiler and the settings of releases, as in hack/release/compile.go. So both share their compiled packages.
GOTOOLCHAIN=$(awk '$1 == "toolchain" { print $2 }' go.mod)
export GOTOOLCHAIN CGO_ENABLED=0 GOFLAGS='-trimpath -buildvcs=false -gcflags=all=-dwarf=false'
export KUBERNETES=source

# plain runs the benchmarks whose names begin with a word.
plain() { # WORD
	local packages
	mapfile -t packages < <(git grep -l "^func Benchmark$1" -- '*_test.go' | xargs dirname | sort -u | sed 's|^|./|')
	# vet would analyze all dependencies first.
	go test -vet=off -tags extended -run '^$' -bench "^Benchmark$1" -benchtime 1x -p 1 -timeout 90m "${packages[@]}"
}

# Only a complete run of this version writes bench.log, the source of docs/reference/performance.md.
log=$PWD/_local/log/bench${previous:+-previous}${run:+-part}.log
if [ "$run" = --page ]; then
	exec go run ./test/bench/cmd/bench -log "$PWD/_local/log/bench.log" -page docs/reference/performance.md
elif [ -z "$previous" ]; then
	test/build.sh
elif [ -d "$previous" ]; then
	FIELDPLANE_PROGRAMS=$(realpath "$previous")
	export FIELDPLANE_PROGRAMS
else
	source=$PWD/_local/bench-previous
	rm -rf "$source"
	mkdir -p "$source"
	git archive "$previous" | tar -x -C "$source"
	# A commit without a go.work must not use the one of this checkout.
	workspace=$source/go.work
	[ -e "$workspace" ] || workspace=off
	GOWORK=$workspace "$source/test/build.sh"
	export FIELDPLANE_PROGRAMS=$source/_local/bin
fi

if [ "$run" = Long ] || [ "$run" = Cost ]; then
	[ "$run" = Cost ] || hack/prerequisites.sh bench-long
	plain "$run"
	exit
fi
mkdir -p _local/log _local/bin
go test -vet=off -tags extended -c -o _local/bin/bench.test ./test/bench
# The benchmarks open files relative to their package.
go -C test/bench run ./cmd/bench -benchmarks ../../_local/bin/bench.test -run "$run" -log "$log"
[ -n "$run$previous" ] || plain Cost
