#!/usr/bin/env bash
# Runs the linters or the formatters of .golangci.yml on all modules.
#
#   hack/lint.sh run|fmt
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. hack/env.sh
golangci() { go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0 "$@"; }

if [ "$1" = fmt ]; then
	golangci fmt
	exit
fi
# .golangci.yml ignores what these two linters find in tests and tools, so they need not run there.
lint_tools() { golangci run --disable gocyclo,gosec "$@"; }

status=0
golangci run ./... || status=1
# The omitted packages only start Kubernetes binaries. The linters would analyze all of Kubernetes.
packages=$(go list -tags extended,robustness -f '{{.Dir}}' ./test/... | grep -vE '/(controlplane|kubectl|nodecomponents)$')
mapfile -t directories <<<"$packages"
lint_tools "${directories[@]}" || status=1
(cd hack/release && GOWORK=off lint_tools ./...) || status=1
(cd test/interop/gitops/argo && GOWORK=off lint_tools ./...) || status=1
exit $status
