#!/usr/bin/env bash
# Installs ready Kubernetes programs from conda-forge, and prints their folder. It needs micromamba, but not root.
#
#   export KUBEBUILDER_ASSETS=$(hack/kubernetes-assets.sh 1.30)
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
version=${1:?name a version of Kubernetes, such as 1.30}
folder=$PWD/_local/kubernetes-$version

if [ ! -x "$folder/bin/kube-apiserver" ]; then
	command -v micromamba >/dev/null || { echo "kubernetes-assets: micromamba is missing. See https://mamba.readthedocs.io" >&2 && exit 1; }
	micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge \
		"kubernetes-server=$version" "kubernetes-client=$version" >&2
fi
echo "$folder/bin"
