# Machines that respond in these ranges in Talos maintenance mode appear as pending TalosMachines. The secrets bundle is a Secret in the
# server's namespace; `make run` creates one for the example. The addresses belong to its simulated machines. Other servers refuse them.
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosCluster
metadata:
  name: plant
  namespace: site-a
spec:
  controlPlaneEndpoint: https://127.0.50.1:6443
  secretsRef:
    name: plant-bundle
  versionContract: v1.15
  kubernetesVersion: v1.38.0
  discovery:
    cidrs:
    - 127.0.50.0/28
