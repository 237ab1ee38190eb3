#!/usr/bin/env bash
# Runs the linters or the formatters of .golangci.yml on all modules.
#
#   hack/lint.sh run|fmt
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. hack/env.sh
golangci() { go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0 "$@"; }

if [ "$1" = fmt ]; then
	golangci fmt
	exit
fi
golangci run ./...
# The omitted packages only start programs of Kubernetes. The linters would analyze all of it.
(cd test && golangci run $(go list -tags extended,robustness -f '{{.Dir}}' ./... | grep -vE '/(controlplane|kubectl|nodecomponents)$'))
(cd hack/release && golangci run ./...)
(cd test/interop/gitops/argo && golangci run ./...)
