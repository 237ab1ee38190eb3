# Scheduled store backups, as docs/howto/backup.md explains. Add this directory to `components` in your kustomization of
# artifacts/deploy/base or artifacts/deploy/ha. To change the values, copy it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: Deployment
    name: fieldplane-apiserver
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --store-backup-secret=fieldplane-backup
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --store-backup-schedule=17 * * * *
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --store-backup-keep=168
