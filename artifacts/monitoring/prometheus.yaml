# For a Prometheus without the operator, in a pod of the host cluster. docs/howto/monitor.md has the steps.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
# Leave this out if you have no Alertmanager.
alerting:
  alertmanagers:
  - static_configs:
    - targets: ["alertmanager:9093"]
rule_files:
- prometheus-rules.yaml
scrape_configs:
- job_name: fieldplane-apiserver
  scheme: https
  # The label namespace is that of the devices and machines, not that of the server.
  honor_labels: true
  authorization:
    credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token
  tls_config:
    ca_file: /etc/prometheus/fieldplane/ca.crt
    server_name: fieldplane-apiserver.fieldplane-system.svc
  kubernetes_sd_configs:
  - role: pod
    namespaces:
      names: [fieldplane-system]
  relabel_configs:
  - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
    regex: fieldplane-apiserver;https
    action: keep
  - &namespace {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
  - &pod {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
  - &job {source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name], target_label: job}

# Probes and runtimes in all namespaces.
- job_name: fieldplane-field-pods
  kubernetes_sd_configs:
  - role: pod
    selectors: &field-pods
    - role: pod
      label: app.kubernetes.io/managed-by=fieldplane,app.kubernetes.io/name in (io-probe,unit-runtime)
      field: status.phase=Running
  relabel_configs:
  - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: health, action: keep}
  - {source_labels: [__meta_kubernetes_pod_annotation_fieldplane_dev_unit], target_label: unit}
  - *namespace
  - *pod
  - *job

# Tag values, and metrics of each IOModule. For another namespace, copy this job with the certificate of that namespace.
- job_name: fieldplane-tag-values-site-a
  scheme: https
  tls_config:
    ca_file: /etc/prometheus/fieldplane/ca.crt
    # This certificate can read metrics, and nothing else.
    cert_file: /etc/prometheus/fieldplane/metrics.crt
    key_file: /etc/prometheus/fieldplane/metrics.key
    server_name: io-probe.site-a.fieldplane.internal
  kubernetes_sd_configs:
  - role: pod
    namespaces:
      names: [site-a]
    selectors: *field-pods
  relabel_configs:
  - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: api, action: keep}
  - *namespace
  - *pod
  - *job

# Whether the kube-apiserver reaches the server. Leave this job out if you collect the metrics of the kube-apiserver anyway.
- job_name: fieldplane-host-cluster
  scheme: https
  authorization:
    credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token
  tls_config:
    ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
  static_configs:
  - targets: ["kubernetes.default.svc:443"]
  metric_relabel_configs:
  - {source_labels: [__name__], regex: aggregator_unavailable_apiservice, action: keep}
