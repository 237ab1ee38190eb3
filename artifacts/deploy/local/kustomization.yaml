# For a server that runs as a process beside the kube-apiserver, on 127.0.0.1 and port 18443. Everything else, the RBAC above all, is what
# is shipped.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../base
patches:
- path: no-pods.yaml
- path: service.yaml
