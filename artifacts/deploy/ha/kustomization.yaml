# Three replicas with an external etcd cluster and PostgreSQL: `kubectl apply -k artifacts/deploy/ha`.
#
# Before that, set --etcd-servers in deployment.yaml, and create the Secrets for your etcd and for the journal database:
#   kubectl apply -f artifacts/deploy/base/namespace.yaml
#   kubectl -n fieldplane-system create secret generic fieldplane-etcd-client --from-file=ca.crt --from-file=tls.crt --from-file=tls.key
#   kubectl -n fieldplane-system create secret generic fieldplane-journal --from-file=url
#
# If the server already has objects in the embedded store, run migrate.yaml first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../base
- poddisruptionbudget.yaml
labels:
- pairs:
    app.kubernetes.io/version: 0.1.0
patches:
- path: deployment.yaml
- path: no-storage.yaml
- path: service.yaml
