# For a server that runs as a process beside the kube-apiserver, on 127.0.0.1 and port 18443. Everything else, the RBAC above all, is what
# is shipped.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../base
patches:
# kubectl 1.30 reads only one patch from a file.
- path: no-pods.yaml
- path: no-volume.yaml
- path: service.yaml
