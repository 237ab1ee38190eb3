#!/usr/bin/env bash
# Records the fast form, to compare two commits: record.sh DIRECTORY [TEST FLAGS]. See "Compare two commits" in README.md.
set -euo pipefail
records=$(realpath -m "${1:?usage: record.sh DIRECTORY [TEST FLAGS]}")
shift
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. hack/env.sh
cd test/robustness/fast
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
library=$(go env GOROOT)/src

# replace FILE TEXT NEW changes a copy of a file of the standard library, and prints its entry for the overlay.
replace() {
	local copy=$work/${1//\//-} source
	[ -e "$copy" ] || cat "$library/$1" >"$copy"
	grep -qF "$2" "$copy" || { echo "$library/$1 lacks \"$2\": adapt record.sh to this version of Go" >&2 && exit 1; }
	source=$(<"$copy")
	printf '%s\n' "${source/"$2"/"$3"}" >"$copy"
	printf '"%s":"%s"\n' "$library/$1" "$copy"
}
# Each line keeps its number, because Go would otherwise compile all packages again.
{
	# Maps and timers get a constant order. A seeded one would change with each added loop over a map.
	replace runtime/rand.go 'globalRand.state.Init(*seed)' 'globalRand.state.Init([32]byte{})'
	replace runtime/rand.go 'x, ok := c.Next()' 'x, ok := uint64(0x5555555555555555), true'
	replace runtime/time.go 't.rand = cheaprand()' 't.rand = 0'
	# A select prefers its first case. With the last one, a canceled request of net/http would never end.
	replace runtime/select.go 'cheaprandn(uint32(norder + 1))' 0
	replace runtime/select.go 'pollorder[norder] = pollorder[j]' 'copy(pollorder[1:], pollorder[:norder])'
	# No goroutine is preempted.
	replace runtime/proc.go 'if retake(now) != 0 {' 'if false {'
	# UIDs come from a fixed stream.
	replace crypto/internal/sysrand/rand.go 'var firstUse atomic.Bool' 'var firstUse atomic.Bool; var state uint64'
	replace crypto/internal/sysrand/rand.go 'if err := read(b);' \
		'for i := range b { state = state*6364136223846793005 + 1; b[i] = byte(state >> 56) }; if err := error(nil);'
} | sort -u | paste -sd, | sed 's/.*/{"Replace":{&}}/' >"$work/overlay.json"

go test -c -o "$work/fast.test" -overlay "$work/overlay.json" .
TMPDIR=$work GOMAXPROCS=1 "$work/fast.test" -test.timeout 0 -shrink=false -record "$records" "$@"
