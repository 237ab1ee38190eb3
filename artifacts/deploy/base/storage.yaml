# The embedded store and the journal. The store's quota is 8 GiB, and the journal takes up to 1 GiB. The rest is for the write-ahead
# log and for defragmentation.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: fieldplane-apiserver
  namespace: fieldplane-system
  labels:
    app.kubernetes.io/name: fieldplane-apiserver
    app.kubernetes.io/part-of: fieldplane
    fieldplane.dev/keep: "true"
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 20Gi
