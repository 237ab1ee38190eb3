#!/usr/bin/env bash
# Runs the static checks: formatting, shell scripts, import layers, module
# versions, requirements, workflows, generated files and the linters.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

. hack/env.sh
hack/prerequisites.sh verify
step() { printf 'verify: %s\n' "$1"; }
sources() { git ls-files --cached --others --exclude-standard "$@" | grep -vxFf <(git ls-files --deleted); }

# The linters check formatting too, but they omit some packages.
step format
unformatted=$(sources '*.go' | xargs -r gofmt -l)
if [ -n "$unformatted" ]; then
	printf 'verify: run make format for:\n%s\n' "$unformatted" >&2
	exit 1
fi

step "shell scripts"
sources '*.sh' .ci/run | xargs shellcheck --external-sources

step "module versions"
hack/verify-modules.sh

step "import directions"
go run ./hack/verify-imports

step requirements
go run ./hack/requirements -check

step "console format, types and bundle"
hack/update-console.sh --check || { echo "verify: run hack/update-console.sh" >&2; exit 1; }

step workflows
go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

step "generated reference pages"
go run ./hack/reference -check

step "generated code and linters"
# The generators mostly use one CPU. A background job ignores Ctrl-C unless it resets that.
(
	trap - INT
	hack/verify-codegen.sh
) &
status=0
hack/lint.sh run || status=1
wait $! || status=1
exit $status
