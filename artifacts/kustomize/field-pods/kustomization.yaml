# Settings for probe and runtime pods. Copy this directory, edit podtemplate.yaml, and add it to `components` in your
# kustomization of artifacts/deploy/base or artifacts/deploy/ha.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# A change of the file changes the name of the ConfigMap, which restarts the server.
configMapGenerator:
- name: fieldplane-field-pods
  namespace: fieldplane-system
  files: [podtemplate.yaml]
  options:
    labels:
      app.kubernetes.io/part-of: fieldplane
patches:
- target:
    kind: Deployment
    name: fieldplane-apiserver
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --field-pod-template=/etc/fieldplane/field-pods/podtemplate.yaml
    - op: add
      path: /spec/template/spec/containers/0/volumeMounts/-
      value: {name: field-pods, mountPath: /etc/fieldplane/field-pods, readOnly: true}
    - op: add
      path: /spec/template/spec/volumes/-
      value: {name: field-pods, configMap: {name: fieldplane-field-pods}}
