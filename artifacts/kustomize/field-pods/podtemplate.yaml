# These are all fields that you can set. The server refuses others. Leave out what you do not need.
apiVersion: v1
kind: PodTemplate
template:
  metadata:
    labels:
      example.com/cost-centre: "4711"
    annotations:
      example.com/owner: plant
  spec:
    # Secrets in the server's namespace.
    imagePullSecrets:
    - name: registry
    nodeSelector:
      example.com/pool: plant
    tolerations:
    - key: example.com/plant
      operator: Exists
    # Replaces the class fieldplane-field-pods. Its value must be below 1000000000, which is that of the server.
    # priorityClassName: plant
    containers:
    - name: io-probe
      resources:
        limits:
          memory: 1Gi
    - name: unit-runtime
      resources:
        requests:
          cpu: 200m
