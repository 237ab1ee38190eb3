#!/usr/bin/env bash
# Fails if the generated code is stale. It generates in a copy of the files, so
# that the working tree never changes, not even when this fails or is interrupted.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Go reuses compiled packages only if their directory is the same.
copy=$PWD/_local/verify-codegen
rm -rf "$copy"
mkdir -p "$copy"
trap 'rm -rf "$copy"' EXIT
tar -c --exclude=./_local --exclude=./.git --exclude=node_modules . | tar -x -C "$copy"
mkdir -p _local/tools "$copy/_local"
ln -s "$PWD/_local/tools" "$copy/_local/tools"
"$copy/hack/update-codegen.sh" >/dev/null

stale=$(for dir in apis generated artifacts/{chart,monitoring,schemas}; do diff -rq "$dir" "$copy/$dir" 2>&1 || true; done)
if [ -n "$stale" ]; then
	echo "verify-codegen: generated code is stale. Run make codegen and commit the result:" >&2
	echo "${stale//"$copy/"/}" >&2
	exit 1
fi
