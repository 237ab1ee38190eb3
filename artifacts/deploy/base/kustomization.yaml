# The whole installation: `kubectl apply -k artifacts/deploy/base`. The server creates its APIServices when it is ready.
# No image is published. Load yours on the nodes, or name your registry: see "Releases" in docs/howto/install.md.
#
# To remove it: `kubectl fieldplane uninstall`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
# kubectl deletes in this order. These two must come before policy.yaml, which protects them.
- namespace.yaml
- storage.yaml
- serviceaccount.yaml
- rbac-cluster.yaml
- rbac-namespace.yaml
- rbac-users.yaml
- priority.yaml
- priorityclass.yaml
- policy.yaml
- confinement.yaml
- service.yaml
- deployment.yaml
labels:
- pairs:
    app.kubernetes.io/version: 0.1.0
  includeTemplates: true
images:
- name: registry.invalid/fieldplane/fieldplane-apiserver
  newTag: v0.1.0
