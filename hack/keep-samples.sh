#!/usr/bin/env bash
# Saves samples of this version's stored data for the compatibility tests. It needs PostgreSQL.
#
#   hack/keep-samples.sh VERSION
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. hack/env.sh
go test -count=1 -tags extended ./cmd/fieldplane-apiserver/app -run TestNewSamplesAreRead \
	-keep-samples-as "${1:?name the release, for example hack/keep-samples.sh v0.2.0}"
