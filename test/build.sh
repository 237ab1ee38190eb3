#!/usr/bin/env bash
# Builds fieldplane, the local cluster and the simulated plant into _local/bin, with one go build.
#
#   test/build.sh [PACKAGE...]   builds these packages of the test module, too
#
# It downloads Kubernetes if it can. It compiles it otherwise, or if the data of the demo needs a newer version.
#
#   KUBERNETES=1.30     downloads this version instead of the default, or fails
#   KUBERNETES=source   always compiles the version in go.mod, which is the newest
set -euo pipefail
# Ctrl-C during the download must not look like a failed download.
trap 'exit 130' INT
cd "$(dirname "${BASH_SOURCE[0]}")"
bin=../_local/bin
data=../_local/data/cluster
version=${KUBERNETES:-$(<framework/localcluster/download.version)}
packages=(../cmd/{fieldplane-apiserver,fieldplane-console,io-probe,unit-runtime,kubectl-fieldplane})
packages+=(./demo/fieldplane-local ./demo/plant/cmd/plant ./framework/localcluster/etcd "$@")

fail() { echo "$1" >&2 && exit 1; }

# Data without a recorded version may be from any version.
data_may_be_newer() {
	[ -d $data/etcd ] || return 1
	[ -s $data/kubernetes-version ] || return 0
	! printf '%s\n' "$(<$data/kubernetes-version)" "$version" | sort --version-sort --check=quiet
}

use_download() {
	local directory
	directory=$(../hack/kubernetes-assets.sh "$version") || return 1
	ln -sf "$directory"/{kube-apiserver,kube-controller-manager,kube-scheduler,kubectl} $bin
}

use_source() {
	packages+=(./framework/localcluster/{controlplane,kubectl})
	# Go must not overwrite a downloaded binary through its link.
	[ ! -L $bin/kubectl ] || rm $bin/kubectl
	for program in kube-apiserver kube-controller-manager kube-scheduler; do
		ln -sf controlplane $bin/$program
	done
}

mkdir -p $bin
case ${KUBERNETES:-default} in
default)
	if data_may_be_newer; then
		use_source
	elif ! use_download; then
		echo "Building Kubernetes from source instead." >&2
		use_source
	fi
	;;
source) use_source ;;
1.[0-9]*)
	! data_may_be_newer || fail "KUBERNETES=$version is too old for _local/data. Use a newer one, or stop the demo and delete that directory."
	use_download
	;;
*) fail "KUBERNETES=$version is not valid. Use a version such as 1.30, or the word source." ;;
esac

# Only the Kubernetes binaries get its version. Without it, kubectl version and the scheduler fail.
../hack/build.sh $bin/ -ldflags "-s -w" -ldflags "./framework/localcluster/...=-s -w $(xargs <framework/localcluster/version.ldflags)" "${packages[@]}"
