#!/usr/bin/env bash
# Lists the known vulnerabilities that the release binaries can reach, and fails if there is one. Releases are built with the
# toolchain of go.mod, so this uses the same. The database is a Go module: the check works wherever modules can be downloaded.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
vulncheck=golang.org/x/vuln/cmd/govulncheck@v1.11.0
export GOTOOLCHAIN GOWORK=off
GOTOOLCHAIN=$(awk '$1 == "toolchain" { print $2 }' go.mod)

module=$(go mod download -json golang.org/x/vulndb@latest)
field() { sed -n "s/^\t\"$1\": \"\(.*\)\",*$/\1/p" <<<"$module"; }
version=$(field Version)
database=_local/vulnerabilities/$version
if [ ! -d "$database" ]; then
	rm -rf _local/vulnerabilities
	go run "golang.org/x/vulndb/cmd/indexdb@$version" -vulns "$(field Dir)/data/osv" -out "$database"
fi
echo "Checking with $(go env GOVERSION) and the database $version"
go run "$vulncheck" -db "file://$PWD/$database" ./cmd/...
