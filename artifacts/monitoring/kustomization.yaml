# Monitoring for clusters with the Prometheus operator: `kubectl apply -k artifacts/monitoring`. docs/howto/monitor.md has the rest.
#
# tag-values.yaml is not part of it: apply it in each namespace whose tag values you want to collect. prometheus.yaml and
# prometheus-rules.yaml are for a Prometheus without the operator. alertmanager.yaml is a configuration of Alertmanager.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- servicemonitor.yaml
- podmonitor.yaml
- rules.yaml
# Grafana's sidecar loads dashboards from ConfigMaps with this label.
configMapGenerator:
- name: fieldplane-dashboard
  namespace: fieldplane-system
  files:
  - fieldplane.json=dashboard.json
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/part-of: fieldplane
      grafana_dashboard: "1"
