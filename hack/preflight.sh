#!/bin/sh
# Checks the prerequisites of a make target before it compiles anything. It always checks Bash, Go and the checkout's path.
#
#   hack/preflight.sh [linux] [git] [plain-path] [test-ports] [demo]
#
# It uses only the POSIX shell, so that it can also report an unsupported system.
set -eu
cd "$(dirname "$0")/.."
checkout=$(pwd -P)
export LC_ALL=C

# Only a listener on all addresses accepts connections here: no pod or simulator gets this address.
unused_host=127.64.0.0
# One address for each fixed port of the simulators and the I/O pods. Tests use the same ports on other loopback addresses.
plant_addresses="127.0.50.1:50000 127.0.51.1:5020 127.0.51.4:4840 127.0.51.5:44818 127.0.51.8:1102 $unused_host:9080 $unused_host:9443"
server_address=127.0.0.1:18443

fail() {
	printf '%s\n' "$1" >&2
	exit 1
}

check_linux() {
	system=$(uname -s)
	[ "$system" = Linux ] || fail "This target needs Linux, not $system: use a Linux VM, as in docs/howto/run-the-demo.md."
}

check_scripts() {
	command -v bash >/dev/null || fail "Bash is missing: install the package bash."
	[ -x hack/build.sh ] || fail "The scripts are not executable: run find . -name '*.sh' -exec chmod +x {} +"
}

check_go() {
	required=$(awk '$1 == "go" { print $2 }' go.mod)
	fix="install Go $required or later from https://go.dev/dl."
	command -v go >/dev/null || fail "Go is not on the PATH: $fix"
	# Go 1.21 and later switch to the toolchain in go.mod, unless GOTOOLCHAIN forbids it.
	version=$(go version) || fail "Go cannot start the toolchain in go.mod: set GOTOOLCHAIN=local, and $fix"
	version=$(echo "$version" | sed 's/^[^0-9]*\([0-9.]*\).*/\1/')
	oldest=$(printf '%s\n' "$version" "$required" | sort -t . -k 1,1n -k 2,2n -k 3,3n | head -n 1)
	[ "$oldest" = "$required" ] || fail "Go $version is too old: $fix"
}

refuse_in_path() { # CHARACTERS
	# The dot keeps a final newline.
	found=$(printf %s "$checkout" | tr -cd "$1" | head -c 1 && echo .)
	[ "$found" = . ] || fail "This target does not support \"${found%.}\" in the path $checkout: rename or move the checkout."
}

check_git() {
	command -v git >/dev/null || fail "git is missing: install the package git."
	# Otherwise git could find the repository of a parent directory.
	[ -e .git ] || fail "This target needs a git repository: use git clone instead of an archive."
}

check_port() { # HOST PORT
	if timeout 2 bash -c ": </dev/tcp/$1/$2" 2>/dev/null; then
		fail "TCP port $2 is in use: stop the process or the other demo that \"ss -ltnp sport = :$2\" shows."
	fi
}

demo_runs() {
	pid=$(cut -d ' ' -f 1 _local/data/cluster/run/localcluster.pid 2>/dev/null) && kill -0 "$pid" 2>/dev/null
}

check_demo() {
	# The path of a Unix socket has at most 107 bytes.
	excess=$(($(printf %s "$checkout/_local/plant.sock" | wc -c) - 107))
	[ "$excess" -le 0 ] || fail "The checkout's path is $excess bytes too long for the demo's Unix socket: move it to a shorter path."
	if ! demo_runs; then
		for address in $server_address $plant_addresses; do check_port "${address%:*}" "${address#*:}"; done
	fi
}

for check; do
	case $check in
	linux) check_linux ;;
	git) check_git ;;
	# Some suites write the path into shell commands and the configuration files of third-party software.
	plain-path) refuse_in_path " '()&" ;;
	test-ports) for address in $plant_addresses; do check_port $unused_host "${address#*:}"; done ;;
	demo) check_demo ;;
	*) fail "preflight: unknown check \"$check\"." ;;
	esac
done
# These characters have a meaning in PATH, URLs, flag lists, file patterns or the commands that the demo prints.
refuse_in_path '][:cntrl:]:;,#%?*{}<>|!"$`\\['
check_scripts
check_go
