#!/usr/bin/env bash
# Runs a test binary, unless it has passed on this computer with the same inputs. Use it with go test -exec.
# Go's own cache cannot do that: it knows neither the binaries that a test starts, nor the files that they read.
#
#   hack/unless-passed.sh [LAUNCHER] PROGRAM [-test.FLAG...]
#
# The inputs are the binary, its flags, and all files of the repository except Go sources and Markdown. Markdown files count if the
# package names one, and the binaries in _local/bin count if it starts a cluster. Installed packages, such as the browser, do not count.
# RERUN=1 runs the binary in any case.
set -euo pipefail
repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
passed=${XDG_CACHE_HOME:-$HOME/.cache}/fieldplane/passed

files() { (cd "$repo" && git ls-files -z --cached --others --exclude-standard -- "$@" | sort -zu | existing | xargs -0r sha256sum); }
existing() { while IFS= read -rd '' file; do [ ! -f "$file" ] || printf '%s\0' "$file"; done; }

# The binaries have 600 MB, and cksum is 20 times faster than sha256sum.
inputs() {
	local argument program
	git rev-parse --show-prefix
	for argument; do
		case $argument in
		-*) echo "$argument" ;;
		*) program=$argument && cksum <"$program" ;;
		esac
	done
	files ':!*.go' ':!*.md'
	if grep -qE '\.md"|/hack/docs"' ./*.go; then
		files '*.md'
	fi
	if grep -qaF 'fieldplane/test/framework/localcluster.' "$program"; then
		# The first builds the images and the demo. A test builds the second.
		files 'hack/release/*.go' 'test/interop/gitops/argo/*.go'
		(cd "$repo/_local/bin" && cksum fieldplane-{apiserver,console,local} io-probe unit-runtime kubectl{,-fieldplane} plant \
			controlplane etcd)
	fi
}

key() { inputs "$@" | sha256sum | cut -d' ' -f1; }

before=$(key "$@")
if [ -z "${RERUN:-}" ] && [ -e "$passed/$before" ]; then
	# go test reads these lines as one skipped test.
	echo "=== RUN   UnchangedPackage"
	echo "    passed with the same inputs on $(date -r "$passed/$before" '+%F %R')"
	echo "--- SKIP: UnchangedPackage (0.00s)"
	echo PASS
	exit
fi
rm -f "$passed/$before"
"$@"
# An input that has changed meanwhile may have been tested in either version.
if [ "$(key "$@")" = "$before" ]; then
	mkdir -p "$passed"
	touch "$passed/$before"
fi
