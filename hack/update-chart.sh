#!/usr/bin/env bash
# Copies the manifests in artifacts/deploy/base that have no settings into the chart, for the namespace of the release, and those of
# artifacts/monitoring. The chart has its own templates for the others. It also writes the alerts for a Prometheus without the operator.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

base=artifacts/deploy/base
templates=artifacts/chart/fieldplane/templates/manifests
rm -rf "$templates"
mkdir -p "$templates"
templated='(namespace|storage|deployment|service|serviceaccount)\.yaml'
sed -n 's/^- \(.*\.yaml\)$/\1/p' "$base/kustomization.yaml" | grep -vxE "$templated" | while read -r file; do
	{
		echo "# Generated from $base/$file by make codegen."
		sed -e 's/namespace: fieldplane-system$/namespace: {{ .Release.Namespace }}/' \
			-e "s|'registry.invalid/fieldplane/'|'{{ .Values.image.registry }}/'|" \
			-e 's|^\( *\)app.kubernetes.io/part-of: fieldplane$|&\n\1{{- include "fieldplane.labels" $ \| nindent 4 }}|' "$base/$file"
	} >"$templates/$file"
done

monitoring=artifacts/chart/fieldplane/monitoring
rm -rf "$monitoring"
mkdir -p "$monitoring"
cp artifacts/monitoring/{servicemonitor,podmonitor,rules}.yaml artifacts/monitoring/dashboard.json "$monitoring/"

{
	echo "# Generated from artifacts/monitoring/rules.yaml by make codegen."
	sed '1,/^spec:$/d; s/^  //' artifacts/monitoring/rules.yaml
} >artifacts/monitoring/prometheus-rules.yaml
