#!/usr/bin/env bash
# Builds fieldplane, the local cluster and the simulated plant into _local/bin, with one go build.
#
#   test/build.sh [PACKAGE...]   builds these packages of the test module, too
#
# KUBEBUILDER_ASSETS names a folder with ready Kubernetes programs. They are used instead of compiled.
set -euo pipefail
assets=${KUBEBUILDER_ASSETS:+$(realpath -m "$KUBEBUILDER_ASSETS")}
cd "$(dirname "${BASH_SOURCE[0]}")"
bin=../_local/bin
mkdir -p $bin
packages=(github.com/fieldplane/fieldplane/cmd/{fieldplane-apiserver,fieldplane-console,io-probe,unit-runtime,kubectl-fieldplane})
packages+=(./cmd/fieldplane-local ./plant/cmd/plant "$@")

# provide uses ready programs only if all of them are ready, because their versions must be equal.
provide() { # PACKAGE PROGRAM...
	local package=$1 program missing=()
	shift
	for program; do
		[ -n "$assets" ] && [ -x "$assets/$program" ] || missing+=("$program")
	done
	if [ ${#missing[@]} = 0 ]; then
		for program; do
			[ "$assets/$program" -ef "$bin/$program" ] || ln -sfn "$assets/$program" "$bin/$program"
		done
		return
	fi
	[ -z "$assets" ] || echo "KUBEBUILDER_ASSETS=$assets lacks ${missing[*]}. Building from source: $*."
	packages+=("./localcluster/$package")
	[ ! -L "$bin/$package" ] || rm "$bin/$package"
	for program; do
		[ "$program" = "$package" ] || ln -sfn "$package" "$bin/$program"
	done
}
provide controlplane kube-apiserver kube-controller-manager kube-scheduler
provide etcd etcd
provide kubectl kubectl

# Only the programs of Kubernetes get its version. Without it, kubectl version and the scheduler fail.
../hack/build.sh $bin/ -ldflags "-s -w" -ldflags "./localcluster/...=-s -w $(xargs <localcluster/version.ldflags)" "${packages[@]}"
