# Tag values that Units publish (spec.metrics), and metrics of each IOModule. Apply it for each namespace:
#   sed 's/site-a/NAMESPACE/' tag-values.yaml | kubectl apply -f -
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: fieldplane-tag-values
  namespace: site-a
  labels:
    app.kubernetes.io/part-of: fieldplane
spec:
  selector:
    matchLabels:
      app.kubernetes.io/managed-by: fieldplane
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values: [io-probe, unit-runtime]
  jobLabel: app.kubernetes.io/name
  podMetricsEndpoints:
  - port: api
    scheme: https
    tlsConfig:
      serverName: io-probe.site-a.fieldplane.internal
      ca:
        secret:
          name: fieldplane-tls
          key: ca.crt
      # This certificate can read metrics, and nothing else.
      cert:
        secret:
          name: fieldplane-tls
          key: metrics.crt
      keySecret:
        name: fieldplane-tls
        key: metrics.key
