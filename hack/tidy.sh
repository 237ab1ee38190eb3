#!/usr/bin/env bash
# Runs go mod tidy for all modules, and updates go.work.sum.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export GOWORK=off

# k8s.io/kubernetes names its staging modules as v0.0.0, so each needs a requirement of its own. tidy drops those that nothing imports,
# and `go list -m all` would fail without them.
tidy_with_kubernetes() (
	cd "$1"
	go mod tidy
	version=$(go list -m -f '{{.Version}}' k8s.io/api)
	awk '$1 ~ /^k8s\.io\// && $2 == "v0.0.0" { print $1 }' "$(go list -m -f '{{.GoMod}}' k8s.io/kubernetes)" |
		xargs -I MODULE go mod edit -require="MODULE@$version"
	go mod download
)

go mod tidy
tidy_with_kubernetes test
tidy_with_kubernetes test/interop/gitops/argo
go -C hack/tools mod tidy
go -C hack/release mod tidy
go -C test/node/helm mod tidy
go -C test/talos/programs mod tidy
go -C test/talos/programs-1.14 mod tidy

# The workspace needs checksums that neither module needs. Record those for builds and for IDEs, so that neither changes the file.
rm -f go.work.sum
GOWORK=auto go list -deps -test -tags extended,robustness work tool >/dev/null
GOWORK=auto go list -m -e all >/dev/null
