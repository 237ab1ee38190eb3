#!/usr/bin/env bash
# Downloads the Kubernetes binaries from conda-forge once, and prints their directory. It needs micromamba, but not root.
#
#   hack/kubernetes-assets.sh 1.30
set -euo pipefail
# micromamba handles Ctrl-C itself, and the script would continue.
trap 'exit 130' INT
cd "$(dirname "${BASH_SOURCE[0]}")/.."
version=${1:?name a version of Kubernetes, such as 1.30}
directory=$PWD/_local/kubernetes-$version

fail() { echo "$1" >&2 && exit 1; }

# The version is part of a path that this script deletes.
[[ $version =~ ^[0-9.]+$ ]] || fail "The Kubernetes version $version is not valid. Use a version such as 1.30."

# An interrupted download leaves only some binaries. On a Linux without glibc, none of them runs.
binaries_run() {
	for program in kube-apiserver kube-controller-manager kube-scheduler; do
		"$directory/bin/$program" --version || return 1
	done
	"$directory/bin/kubectl" help
} &>/dev/null

if ! binaries_run; then
	command -v micromamba >/dev/null || fail "Downloading Kubernetes needs micromamba: see https://mamba.readthedocs.io"
	echo "Downloading Kubernetes $version from conda-forge." >&2
	rm -rf "$directory"
	micromamba create --quiet --yes --prefix "$directory" --override-channels --channel conda-forge \
		"kubernetes-server=$version" "kubernetes-client=$version" >&2 || fail "Failed to download Kubernetes $version."
	binaries_run || fail "The binaries in $directory/bin do not run on this computer."
fi
echo "$directory/bin"
