# It contains the store and the secrets bundles of machines, so GitOps tools must not prune it.
apiVersion: v1
kind: Namespace
metadata:
  name: fieldplane-system
  labels:
    app.kubernetes.io/part-of: fieldplane
    fieldplane.dev/keep: "true"
    pod-security.kubernetes.io/enforce: restricted
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
