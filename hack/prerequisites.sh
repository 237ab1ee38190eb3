#!/usr/bin/env bash
# Checks the tools that tests and checks need and that are not Go modules. It downloads those from conda-forge into _local.
# For missing Debian packages, it prints the install command. With INSTALL_PACKAGES=true or CI=true, root runs that command.
#
#   hack/prerequisites.sh format|codegen|verify|release|race|bench-long|extended|acceptance|node|talos|disks|fresh
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

missing=()
need() { # PACKAGES COMMAND...: the packages are missing if the command fails.
	local packages
	read -ra packages <<<"$1"
	shift
	"$@" >/dev/null 2>&1 || missing+=("${packages[@]}")
}
need_root() { [ "$(id -u)" = 0 ] || { echo "prerequisites: the suite $1 creates namespaces, so it needs root." >&2 && exit 1; }; }
need_gcc() { need "gcc libc6-dev" gcc -E -include stdlib.h -x c /dev/null; }
# Debian's Node.js is too old.
need_npm() {
	node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)' 2>/dev/null && command -v npm >/dev/null && return
	echo "prerequisites: install Node.js 26 or later, with npm. See https://nodejs.org" >&2
	exit 1
}
need_protoc() { need protobuf-compiler protoc --version; }
from_conda() { # DIRECTORY PACKAGE=VERSION...
	local prefix=$PWD/_local/$1
	shift
	[ "$(cat "$prefix/packages" 2>/dev/null)" != "$*" ] || return 0
	command -v micromamba >/dev/null || { echo "prerequisites: micromamba is missing. See https://mamba.readthedocs.io" >&2 && exit 1; }
	rm -rf "$prefix"
	micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$@"
	echo "$*" >"$prefix/packages"
}
need_release_tools() { from_conda release-tools goreleaser=2.11.2 cosign=3.0.4; }
# Debian has neither an S3 server nor talosctl.
need_backup_tools() {
	from_conda seaweedfs seaweedfs=4.18
	from_conda talosctl talosctl=1.12.6
}
need_talos_tools() {
	need_backup_tools
	need iproute2 ip -V
	need runc runc --version
	need nftables nft --version
	need netbase test -e /etc/protocols
	need containernetworking-plugins test -x /usr/lib/cni/bridge
}

case $1 in
format) need_npm ;;
codegen) need_protoc ;;
verify)
	need_npm
	need_protoc
	need shellcheck shellcheck --version
	;;
release) need_release_tools ;;
race) need_gcc ;;
bench-long)
	need_npm
	need chromium chromium --version
	;;
extended)
	need_root extended
	need_release_tools
	need_backup_tools
	# Debian's Prometheus cannot discover pods.
	from_conda prometheus prometheus=2.34.0
	need_gcc
	need_npm
	need g++ g++ --version
	need prometheus-alertmanager prometheus-alertmanager --version
	need age age --version
	need chromium chromium --version
	need iproute2 ip -V
	need curl curl --version
	need jq jq --version
	need openssl openssl version
	need "mosquitto mosquitto-clients" test -x /usr/sbin/mosquitto -a -x /usr/bin/mosquitto_sub
	need socat socat -V
	need strace strace --version
	need postgresql compgen -G '/usr/lib/postgresql/*/bin/initdb'
	need pgbouncer test -x /usr/sbin/pgbouncer
	# Debian's packages belong to Debian's python3.
	need "python3-pymodbus python3-serial-asyncio" /usr/bin/python3 -c 'import pymodbus.server'
	need python3-kubernetes /usr/bin/python3 -c 'import kubernetes'
	need libmodbus-dev test -e /usr/include/modbus/modbus.h
	;;
acceptance) need_backup_tools ;;
node)
	need_root node
	[ -z "${BUNDLE:-}" ] || need_release_tools
	need_gcc
	need iproute2 ip -V
	need runc runc --version
	need age age --version
	need iptables iptables --version
	need containernetworking-plugins test -x /usr/lib/cni/bridge
	;;
talos)
	need_root talos
	need_talos_tools
	;;
disks)
	need_root disks
	need_talos_tools
	need qemu-system-x86 qemu-system-x86_64 --version
	need ovmf test -e /usr/share/OVMF/OVMF_CODE_4M.fd
	need debian-archive-keyring test -e /usr/share/keyrings/debian-archive-keyring.gpg
	need binutils objcopy --version
	need cpio cpio --version
	need dnsmasq-base dnsmasq --version
	need dosfstools command -v mkfs.vfat
	need fdisk sfdisk --version
	need kmod modprobe --version
	need mtools mcopy --version
	need squashfs-tools mksquashfs -version
	need xfsprogs mkfs.xfs -V
	need xorriso xorriso -version
	need xz-utils xz --version
	;;
fresh)
	need_root fresh
	need debootstrap debootstrap --version
	;;
esac
[ ${#missing[@]} -eq 0 ] && exit 0

if [ "${INSTALL_PACKAGES:-${CI:-}}" != true ] || [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
	echo "prerequisites: packages are missing. As root: apt-get install --no-install-recommends ${missing[*]}" >&2
	exit 1
fi
echo "prerequisites: installing ${missing[*]}"
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq
apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
