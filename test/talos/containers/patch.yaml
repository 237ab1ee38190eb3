# What every machine needs in its configuration.
machine:
  kubelet:
    extraConfig:
      # The default lets each change of a static pod wait for up to 20 s.
      httpCheckFrequency: 3s
      # The disk belongs to the computer that runs the tests. However full it is, no pod is evicted and no image deleted.
      imageGCHighThresholdPercent: 100
      evictionHard:
        imagefs.available: 0%
        imagefs.inodesFree: 0%
        nodefs.available: 0%
        nodefs.inodesFree: 0%
        memory.available: 0%
cluster:
  apiServer:
    # By default, an API server that stops waits 30 s for its watches.
    extraArgs:
      shutdown-send-retry-after: "true"
  # All machines share the processors. With their small default requests, these two miss their liveness probes under load.
  controllerManager:
    resources: {requests: {cpu: 200m, memory: 256Mi}}
  scheduler:
    resources: {requests: {cpu: 200m, memory: 64Mi}}
  # There are no images of Flannel and CoreDNS. boot.sh gives each machine a bridge for its pods.
  network:
    cni:
      name: none
  coreDNS:
    disabled: true
  proxy:
    # Pods cannot write to /proc/sys.
    extraArgs:
      conntrack-tcp-timeout-established: 0s
      conntrack-tcp-timeout-close-wait: 0s
---
apiVersion: v1alpha1
kind: RegistryMirrorConfig
name: "*"
endpoints:
  - url: http://10.5.0.1:5000
skipFallback: true
