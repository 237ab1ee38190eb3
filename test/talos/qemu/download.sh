#!/usr/bin/env bash
# Downloads the Debian packages for the virtual machine, and unpacks them. It installs nothing, and leaves apt's own state alone.
#
#   download.sh DIRECTORY
#
#   DIRECTORY/kernel   the newest kernel of Debian 13's backports. Talos does not start on Debian 12's kernels.
#   DIRECTORY/tools    udev, BusyBox and systemd-boot of this computer's release, because udev needs its libraries
set -euo pipefail
# shellcheck source=test/talos/rootfs.sh
. "$(dirname "${BASH_SOURCE[0]}")/../rootfs.sh"
mkdir -p "$1"/{lists/partial,cache}
cd "$1"

release=$(grep -oP '^VERSION_CODENAME=\K.*' /etc/os-release)
# shellcheck disable=SC2016 # apt expands this variable.
mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' "Release: $release" 'Component: main' | sed -n 1p)
[ -n "$mirror" ] || { echo "download.sh: apt has no source for \"$release main\". Add a Debian mirror." >&2 && exit 1; }
for suite in "$release" trixie-backports; do
	echo "deb [arch=amd64 signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main"
done >sources.list
# apt reads this file after the computer's configuration, so proxies still apply.
cat >apt.conf <<END
Dir::Etc::SourceList "$PWD/sources.list";
Dir::Etc::SourceParts "-";
Dir::State::Lists "$PWD/lists";
Dir::State::Status "/dev/null";
Dir::Cache "$PWD/cache";
APT::Sandbox::User "root";
#clear APT::Update;
END
apt-get -c apt.conf -qq --error-on=any update

unpack() { # DIRECTORY PACKAGE...
	local directory=$1 files file
	shift
	files=$(apt-get -c apt.conf download --print-uris "$@" | cut -d' ' -f2)
	[ "$(cat "$directory/packages" 2>/dev/null)" != "$files" ] || return 0
	apt-get -c apt.conf -qq download "$@"
	new_root "$directory"
	for file in $files; do
		dpkg-deb --fsys-tarfile "$file" | tar -x --keep-directory-symlink -C "$directory"
		rm "$file"
	done
	echo "$files" >"$directory/packages"
}

kernel=$(apt-cache -c apt.conf depends linux-image-amd64/trixie-backports | grep -oP 'Depends: linux-image-\K.*')
dpkg --compare-versions "$kernel" ge 6.18 || { echo "download.sh: Linux $kernel is older than 6.18. Update $mirror." >&2 && exit 1; }
unpack kernel linux-{base,binary,modules}-"$kernel"
unpack tools {udev,busybox-static,systemd-boot-efi}/"$release"
[ -e "kernel/lib/modules/$kernel/modules.dep" ] || depmod --basedir kernel "$kernel"
echo "$kernel" >kernel/version
