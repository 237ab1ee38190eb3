#!/usr/bin/env bash
# Installs the npm packages of the console, if its package-lock.json has changed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../pkg/console/web"

if ! cmp -s package-lock.json node_modules/.installed; then
	npm ci --ignore-scripts --no-audit --no-fund >/dev/null
	cp package-lock.json node_modules/.installed
fi
