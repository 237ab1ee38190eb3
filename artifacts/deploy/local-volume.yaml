# A volume for the store in a directory on one node, for clusters without a StorageClass. Set the name of the node in the last line.
# docs/howto/install.md shows how Talos creates the directory.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: fieldplane-apiserver
  labels:
    app.kubernetes.io/part-of: fieldplane
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: [ReadWriteOnce]
  capacity:
    storage: 20Gi
  persistentVolumeReclaimPolicy: Retain
  claimRef:
    name: fieldplane-apiserver
    namespace: fieldplane-system
  # The kubelet makes a local volume writable for the server. It does not do that for hostPath.
  local:
    path: /var/mnt/fieldplane
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions:
        - key: kubernetes.io/hostname
          operator: In
          values: ["NODE"]
