#!/usr/bin/env bash
# Runs `make run` and `make test` on a fresh machine: a minimal Debian root with
# only Go, git and make, as a user without privileges. It tests the last commit.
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
		chroot --userspec="$user:$user" / env -i "${proxies[@]}" HOME="$home" USER="$user" LANG=C.UTF-8 \
		PATH=/usr/local/go/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
		sh -c 'cd && if [ -d fieldplane ]; then cd fieldplane; fi && exec "$@"' sh "$@"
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

test_in_root() {
	local root=$fresh/root
	# The overlay keeps the Debian root unchanged for the next run.
	mkdir -p "$fresh"/changes/{upper,work}
	mount -t overlay -o "lowerdir=$fresh/debian,upperdir=$fresh/changes/upper,workdir=$fresh/changes/work" overlay "$root"
	mount -t proc proc "$root/proc"
	mount --rbind /sys "$root/sys"
	mount --rbind /dev "$root/dev"
	cp -L /etc/resolv.conf /etc/hosts "$root/etc/"
	cp -r /usr/local/share/ca-certificates "$root/usr/local/share/"
	mkdir -p "$root/usr/local/go"
	mount --bind "$(go env GOROOT)" "$root/usr/local/go"

	in_root root useradd --create-home --shell /bin/bash user
	in_root root sh -c "apt-get update -qq &&
		DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends ca-certificates git make >/dev/null"

	git clone -q --depth 1 "file://$repo" "$root/home/user/fieldplane"
	chown -R --reference "$root/home/user" "$root/home/user/fieldplane"
	in_root user bash -c "$run_readme"
	umount --recursive "$root"
}

if [ "${1:-}" = --in-namespace ]; then
	test_in_root
	echo "test-fresh: passed"
	exit
fi

hack/prerequisites.sh fresh
mkdir -p "$fresh/root"
exec 9>"$fresh/lock"
flock --nonblock 9 || { echo "test-fresh: already running in this checkout." >&2; exit 1; }
rm -rf "$fresh/changes"
if [ ! -d "$fresh/debian" ]; then
	read -r suite mirror < <(apt-get indextargets --format '$(ORIGIN) $(COMPONENT) $(CODENAME) $(REPO_URI)' \
		'Identifier: Packages' 2>/dev/null |
		awk '$1 == "Debian" && $2 == "main" && $3 !~ /-/ { print $3, $4 }') || true
	rm -rf "$fresh/debian.new"
	debootstrap --variant=minbase "${suite:-stable}" "$fresh/debian.new" \
		"${mirror:-http://deb.debian.org/debian}" >"$fresh/debootstrap.log" ||
		{ tail "$fresh/debootstrap.log" >&2; exit 1; }
	mv "$fresh/debian.new" "$fresh/debian"
fi

# Mounts and processes are in namespaces of their own: the kernel removes them when this script ends, however it ends.
# A background job ignores Ctrl-C unless env resets that.
env --default-signal=INT,QUIT unshare --mount --pid --fork --kill-child "$PWD/hack/test-fresh.sh" --in-namespace <&0 &
trap 'kill -KILL $! 2>/dev/null || true; wait; rm -rf "$fresh/changes"' EXIT
wait $!
