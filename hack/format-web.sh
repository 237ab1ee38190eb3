#!/usr/bin/env bash
# Formats the hand-written TypeScript, JavaScript and CSS. With --check, it changes nothing, and fails if a file is not formatted.
#
#   hack/format-web.sh [--check]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

hack/web-packages.sh
web=pkg/console/web
"$web/node_modules/.bin/prettier" "${1:---write}" --log-level=warn "$web/src" 'test/**/*.{js,mjs}'
