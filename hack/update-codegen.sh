#!/usr/bin/env bash
# Generates everything that is derived from the types in apis/: protobuf,
# deepcopy, defaults, declarative validation, OpenAPI, JSON schemas, and the
# typed clients. Needs protoc (Debian: protobuf-compiler). The .proto files that
# protoc includes come from the Go module cache.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
cd "$root"
. hack/env.sh
# The generators are outside the workspace, and read only the root module.
export GOWORK=off
module=github.com/fieldplane/fieldplane
tools=$root/_local/tools
versioned=(./apis/physical/v1alpha1 ./apis/talos/v1alpha1)
types=(k8s.io/apimachinery/pkg/api/resource k8s.io/apimachinery/pkg/runtime k8s.io/apimachinery/pkg/types
	k8s.io/apimachinery/pkg/util/intstr k8s.io/apimachinery/pkg/version time)

mkdir -p "$tools"
(cd hack/tools && go build -o "$tools/" tool)
export PATH=$tools:$PATH

# Generators leave files of removed kinds behind. Only *unit_expansion.go are hand-written.
rm -rf generated/listers generated/informers generated/applyconfiguration artifacts/schemas
find generated/clientset -type f ! -name '*unit_expansion.go' -delete
find apis -name 'zz_generated.*' -delete

echo "protobuf"
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
mkdir -p "$tree/$(dirname "$module")" "$tree/k8s.io" "$tree/github.com/gogo"
ln -s "$root" "$tree/$module"
ln -s "$(go list -m -f '{{.Dir}}' k8s.io/apimachinery)" "$tree/k8s.io/apimachinery"
gogo=$(cd hack/tools && go list -m -f '{{.Dir}}' github.com/gogo/protobuf)
ln -s "$gogo" "$tree/github.com/gogo/protobuf"
imported=$(printf -- '-k8s.io/apimachinery/pkg/%s,' util/intstr api/resource runtime/schema runtime apis/meta/v1)
go-to-protobuf \
	--go-header-file /dev/null \
	--output-dir "$tree" \
	--proto-import "$tree" \
	--proto-import "$gogo/protobuf" \
	--packages "$module/apis/scalar,$module/apis/physical/v1alpha1,$module/apis/talos/v1alpha1" \
	--apimachinery-packages "${imported%,}"

echo "deepcopy"
deepcopy-gen --output-file zz_generated.deepcopy.go ./apis/scalar "${versioned[@]}"
echo "defaults"
defaulter-gen --output-file zz_generated.defaults.go "${versioned[@]}"
echo "validation"
# The validations of metav1.Condition are in a package of their own, which
# validation-gen finds only when it may write to it: give it a copy.
cp -r "$(go list -m -f '{{.Dir}}' k8s.io/apimachinery)" "$tree/apimachinery"
chmod -R u+w "$tree/apimachinery"
printf 'go %s\nuse "%s"\nreplace k8s.io/apimachinery => "%s"\n' \
	"$(go list -m -f '{{.GoVersion}}')" "$root" "$tree/apimachinery" >"$tree/go.work"
GOWORK="$tree/go.work" validation-gen --output-file zz_generated.validations.go \
	--lint-rules=known-tags-only \
	"${types[@]/#/--readonly-pkg=}" --readonly-pkg="$module/apis/scalar" \
	k8s.io/apimachinery/pkg/apis/meta/v1/validation "${versioned[@]}"

echo "openapi"
mkdir -p generated/openapi
openapi-gen \
	--output-dir generated/openapi --output-pkg "$module/generated/openapi" \
	--output-file zz_generated.openapi.go --output-model-name-file zz_generated.model_name.go \
	--report-filename generated/openapi/violations.list \
	"${types[@]/#/--readonly-pkg=}" --readonly-pkg=k8s.io/apimachinery/pkg/apis/meta/v1 \
	./apis/scalar "${versioned[@]}" \
	k8s.io/apimachinery/pkg/apis/meta/v1 k8s.io/apimachinery/pkg/runtime k8s.io/apimachinery/pkg/version \
	k8s.io/apimachinery/pkg/api/resource k8s.io/apimachinery/pkg/util/intstr
go run ./hack/openapi-schema >generated/openapi/schema.json

echo "clients"
applyconfiguration-gen \
	--output-dir generated/applyconfiguration --output-pkg "$module/generated/applyconfiguration" \
	--openapi-schema generated/openapi/schema.json "${versioned[@]}"
client-gen --clientset-name versioned --input-base "$module/apis" \
	--input physical/v1alpha1 --input talos/v1alpha1 \
	--output-dir generated/clientset --output-pkg "$module/generated/clientset" \
	--apply-configuration-package "$module/generated/applyconfiguration" --prefers-protobuf
lister-gen \
	--output-dir generated/listers --output-pkg "$module/generated/listers" "${versioned[@]}"
informer-gen \
	--output-dir generated/informers --output-pkg "$module/generated/informers" \
	--versioned-clientset-package "$module/generated/clientset/versioned" \
	--listers-package "$module/generated/listers" --single-directory "${versioned[@]}"
gofmt -w generated apis

echo "chart"
hack/update-chart.sh
