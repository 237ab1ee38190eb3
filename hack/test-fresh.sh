#!/usr/bin/env bash
# Runs `make run` and `make test` on a fresh machine: a minimal Debian root with
# only Go, git and make, as a user without privileges. It tests the last commit.
#
#   hack/test-fresh.sh [COMMAND...]   COMMAND instead of make run and make test
#
#   FRESH_AS=root                     as root, for commands with INSTALL_PACKAGES=true
#   FRESH_SHARE_GO=1                  start with this machine's Go caches, to save the compiling
#   FRESH_MIRROR=URL FRESH_SUITE=NAME another Debian than the one that this machine's apt uses
#
# Shared caches hide one thing: a module that can no longer be downloaded. Go
# finds compiled packages by the content of all inputs, the compiler's version
# included, and results of tests are not shared.
# shellcheck disable=SC2016 # Inner shells and apt expand these strings.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
repo=$PWD
fresh=$repo/_local/fresh

# in_root runs a command as a user in the root, with none of this shell's variables except proxies.
in_root() { # USER COMMAND...
	local user=$1 home=/root proxies
	shift
	[ "$user" = root ] || home=/home/$user
	mapfile -t proxies < <(env | grep -iE '^(https?|no)_proxy=' || true)
	# In a chroot, users cannot make the namespaces that some tests need.
	unshare --mount sh -ec 'cd "$0"; pivot_root . .; umount -l .; exec "$@"' "$fresh/root" \
		chroot --userspec="$user:$user" / env -i "${proxies[@]}" "${go_env[@]}" HOME="$home" USER="$user" LANG=C.UTF-8 \
		PATH=/usr/local/go/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
		sh -c 'cd && if [ -d fieldplane ]; then cd fieldplane; fi && exec "$@"' sh "$@"
}

# layer mounts a directory of this machine in the root. Changes go to a directory of their own.
layer() { # DIRECTORY TARGET
	local changes
	changes=$(mktemp -d "$fresh/changes.XXXX")
	mkdir -p "$changes/upper" "$changes/work" "$2"
	mount -t overlay -o "metacopy=on,lowerdir=$1,upperdir=$changes/upper,workdir=$changes/work" overlay "$2"
}

# run_readme runs both commands of the README; Ctrl-C ends the first when it is ready.
run_readme='
set -em
TIMEFORMAT="test-fresh: %0R s, with %0U + %0S s of CPU time"
for start in first second; do
	time {
		SECONDS=0
		make run &
		until [ -e _local/ready ]; do kill -0 $!; sleep 1; done
		echo "test-fresh: the $start make run was ready after $SECONDS s"
		kill -INT -- -$!
		wait $! || true
	}
	[ ! -e _local/ready ]
done
time make test'

test_as() { # USER COMMAND...
	local user=$1 root=$fresh/root home directory go_env=()
	shift
	layer "$fresh/debian" "$root"
	mount -t proc proc "$root/proc"
	mount --rbind /sys "$root/sys"
	mount --rbind /dev "$root/dev"
	cp -L /etc/resolv.conf /etc/hosts "$root/etc/"
	cp -r /usr/local/share/ca-certificates "$root/usr/local/share/"
	mkdir -p "$root/usr/local/go"
	mount --bind "$(go env GOROOT)" "$root/usr/local/go"

	[ "$user" = root ] || in_root root useradd --create-home --shell /bin/bash "$user"
	in_root root sh -c "apt-get update -qq &&
		DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends ca-certificates git make >/dev/null"

	home=$(in_root "$user" pwd)
	git clone -q --depth 1 "file://$repo" "$root$home/fieldplane"
	chown -R --reference "$root$home" "$root$home/fieldplane"
	if [ -n "${FRESH_SHARE_GO:-}" ]; then
		for directory in GOMODCACHE GOCACHE; do
			# The same path, because Go's cache depends on it.
			go_env+=("$directory=$(go env $directory)")
			layer "$(go env $directory)" "$root$(go env $directory)"
			chown -R --reference "$root$home" "$root$(go env $directory)"
		done
		chmod a+x "$root/root"
		in_root "$user" go clean -testcache
	fi

	echo "test-fresh: as $user: ${*:-make run, make test}"
	if [ $# -gt 0 ]; then in_root "$user" "$@"; else in_root "$user" bash -c "$run_readme"; fi
	umount --recursive "$root"
}

if [ "${1:-}" = --in-namespace ]; then
	shift
	test_as "${FRESH_AS:-user}" "$@"
	echo "test-fresh: passed"
	exit
fi

hack/prerequisites.sh fresh
mkdir -p "$fresh/root"
exec 9>"$fresh/lock"
flock --nonblock 9 || { echo "test-fresh: already running in this checkout." >&2; exit 1; }
rm -rf "$fresh"/changes.*
if [ ! -d "$fresh/debian" ]; then
	read -r suite mirror < <(apt-get indextargets --format '$(ORIGIN) $(COMPONENT) $(CODENAME) $(REPO_URI)' \
		'Identifier: Packages' 2>/dev/null |
		awk '$1 == "Debian" && $2 == "main" && $3 !~ /-/ { print $3, $4 }') || true
	rm -rf "$fresh/debian.new"
	debootstrap --variant=minbase "${FRESH_SUITE:-${suite:-stable}}" "$fresh/debian.new" \
		"${FRESH_MIRROR:-${mirror:-http://deb.debian.org/debian}}" >"$fresh/debootstrap.log" ||
		{ tail "$fresh/debootstrap.log" >&2; exit 1; }
	mv "$fresh/debian.new" "$fresh/debian"
fi

# Mounts and processes are in namespaces of their own: the kernel removes them when this script ends, however it ends.
# A background job ignores Ctrl-C unless env resets that.
env --default-signal=INT,QUIT unshare --mount --pid --fork --kill-child "$PWD/hack/test-fresh.sh" --in-namespace "$@" <&0 &
trap 'kill -KILL $! 2>/dev/null || true; wait; rm -rf "$fresh"/changes.*' EXIT
wait $!
