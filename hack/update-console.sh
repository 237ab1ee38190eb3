#!/usr/bin/env bash
# Formats the TypeScript, JavaScript and CSS, generates the console's TypeScript types from its Go types, and bundles the page into the
# directory that the plugin embeds. With --check, it changes nothing, and fails if a file is out of date.
#
#   hack/update-console.sh [--check]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. hack/env.sh

mode=${1:-}
tools=$PWD/_local/tools
output=$PWD/_local/console

# Replaces the file or directory $2 with $1.
update() {
	if [ "$mode" = --check ]; then
		diff -r "$1" "$2"
	else
		rm -rf "$2"
		cp -r "$1" "$2"
	fi
}

rm -rf "$output"
mkdir -p "$tools"
GOWORK=off go -C hack/tools build -o "$tools/" github.com/evanw/esbuild/cmd/esbuild github.com/gzuidhof/tygo
npm ci --prefix pkg/console/web --prefer-offline --ignore-scripts --no-audit --no-fund >/dev/null
pkg/console/web/node_modules/.bin/prettier "${mode:---write}" --log-level=warn pkg/console/web/src 'test/**/*.{js,mjs}'

"$tools/tygo" generate --config pkg/console/web/tygo.yaml
cd pkg/console/web
cat "$output"/types/*.ts | node_modules/.bin/prettier --stdin-filepath src/model.ts >"$output/model.ts"
update "$output/model.ts" src/model.ts

node_modules/.bin/tsc -p .
# tsort fails and names the files if they import each other.
grep -oP "(?<=from '\./)\w+" src/*.ts src/*.tsx | sed -E 's|^src/(\w+)\.tsx?:|\1 |' | tsort >/dev/null
"$tools/esbuild" src/main.tsx --bundle --minify --format=esm --target=es2022 --jsx=automatic --jsx-import-source=preact \
	--loader:.woff2=file --asset-names='[name]' \
	--log-level=warning --banner:js='/* Contains Preact and its signals: see licenses.txt. */' --outdir="$output/page"
cp index.html icon.svg "$output/page"
# Remove the schemes of URLs, because the page must not link to another host.
sed -E 's|https?://||g' node_modules/{preact,@preact/signals,@fontsource-variable/public-sans}/LICENSE >"$output/page/licenses.txt"
update "$output/page" ../page
