# Gives the server your PersistentVolumeClaim fieldplane-backup for backups, as docs/howto/backup.md explains. Add this directory to
# `components` in your kustomization of artifacts/deploy/base or artifacts/deploy/ha.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: Deployment
    name: fieldplane-apiserver
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --backup-volume=/var/lib/fieldplane-backup
    - op: add
      path: /spec/template/spec/containers/0/volumeMounts/-
      value: {name: backup, mountPath: /var/lib/fieldplane-backup}
    - op: add
      path: /spec/template/spec/volumes/-
      value: {name: backup, persistentVolumeClaim: {claimName: fieldplane-backup}}
