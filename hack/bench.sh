#!/usr/bin/env bash
# Builds the programs, runs the benchmarks and prints their table.
#
#   hack/bench.sh REGEXP FORMER
#
# REGEXP selects benchmarks. FORMER is a commit or a folder like _local/bin: its programs are measured instead. Both may be empty.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
run=$1 former=$2

# Only a complete run of this version writes bench.log, the source of docs/reference/performance.md.
log=$PWD/_local/log/bench${former:+-former}${run:+-part}.log
if [ -z "$former" ]; then
	test/build.sh
elif [ -d "$former" ]; then
	export FIELDPLANE_PROGRAMS=$(realpath "$former")
else
	source=$PWD/_local/bench-former
	rm -rf "$source"
	mkdir -p "$source"
	git archive "$former" | tar -x -C "$source"
	"$source/test/build.sh"
	export FIELDPLANE_PROGRAMS=$source/_local/bin
fi
mkdir -p _local/log _local/bin
cd test/bench
# vet would analyze all dependencies first.
go test -vet=off -tags extended -c -o ../../_local/bin/bench.test
go run ./cmd/bench -benchmarks ../../_local/bin/bench.test -run "$run" -log "$log"
