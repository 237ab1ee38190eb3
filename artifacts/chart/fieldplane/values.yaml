# With these values, the chart installs the same objects as artifacts/deploy/base.
# docs/howto/install.md explains the installation.

# For a parent chart whose dependency has `condition: fieldplane.enabled`.
enabled: true
# Labels of all installed objects.
commonLabels: {}

image:
  # Registry and path of all images, including those of probes and runtimes. No image is published, so set your own registry.
  # The default works only for images that `install.sh --containerd` has loaded on the nodes.
  registry: registry.invalid/fieldplane
  # The default is the chart version.
  tag: ""
  # For the pods of this chart. Probes and runtimes use IfNotPresent.
  pullPolicy: ""
  # For example sha256:4c1f….
  digests:
    fieldplane-apiserver: ""
    io-probe: ""
    unit-runtime: ""
    kubectl-fieldplane: ""
    fieldplane-console: ""

# Secrets in the release namespace, for all images, for example [{name: registry}]. The server copies them to the namespaces of
# probes and runtimes.
imagePullSecrets: []

# More than one replica requires an external etcd, and an external PostgreSQL for the journal.
replicas: 1
etcd:
  # For example [https://etcd.fieldplane-etcd.svc:2379]. Without servers, fieldplane runs an embedded etcd.
  servers: []
  # Secret with ca.crt, tls.crt and tls.key. Create it before you install.
  clientSecret: fieldplane-etcd-client
journal:
  # Only with etcd.servers: Secret whose key url has the URL of a PostgreSQL database. Create it before you install.
  secret: fieldplane-journal
# The volume for the embedded etcd and the journal. `helm uninstall` keeps it.
storage:
  # The default is the default StorageClass of the cluster.
  className: ""
  # Instead of a StorageClass: an existing directory on one node. docs/howto/install.md shows how Talos creates it.
  local:
    node: ""
    path: /var/mnt/fieldplane
  # Instead of both: your own PersistentVolumeClaim in the release namespace.
  existingClaim: ""
  size: 20Gi
  annotations: {}
  # Refuse the installation if the cluster does not have this storage. Set it to false if a parent chart creates the storage.
  check: true

# docs/howto/backup.md explains backups.
backup:
  # Your PersistentVolumeClaim for backups whose target is the volume. With several replicas, it needs the mode ReadWriteMany.
  existingClaim: ""
  store:
    # Secret with the target and the recipients. Without it, the server takes no backups of its store.
    secret: ""
    # In cron format, in UTC.
    schedule: "17 * * * *"
    keep: 168

service:
  annotations: {}
serviceAccount:
  annotations: {}

# The server pod.
resources:
  requests:
    cpu: 200m
    memory: 512Mi
  limits:
    memory: 2Gi
podLabels: {}
podAnnotations: {}
affinity: {}
# With etcd.servers, the chart adds a constraint that allows one replica on each node.
topologySpreadConstraints: []
# Additional server flags. docs/reference/flags.md has all of them.
extraArgs: []
extraEnv: []
extraEnvFrom: []
# Files for flags such as --encryption-provider-config and --audit-policy-file.
extraVolumes: []
extraVolumeMounts: []
initContainers: []
extraContainers: []

# The server pod, and those of the console, `helm test` and `helm uninstall`.
nodeSelector:
  kubernetes.io/os: linux
tolerations:
- key: node-role.kubernetes.io/control-plane
  operator: Exists
  effect: NoSchedule
# The default for the server and the console is the chart's PriorityClass fieldplane-apiserver. With your own class, also set a lower one in
# fieldPods.spec.priorityClassName. Otherwise probes and runtimes have none.
priorityClassName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Otherwise each start changes the mode of all files of the store.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# The console for a control room, with two replicas. docs/howto/share-the-console.md explains it.
console:
  # External URL of the console, for example https://console.example.com. No other service may use this host. Empty means no console.
  url: ""
  # The namespace that users see first.
  site: default
  # Users are logged out after this period of inactivity.
  idleTimeout: 15m
  # Secret with tls.crt and tls.key for the host of the URL. Without it, the chart generates a certificate for 824 days, and keeps it.
  tlsSecret: ""
  # The identity provider. Without it, only stations work. The redirect URI is the URL with the path /callback.
  oidc:
    issuerURL: ""
    clientID: ""
    # Secret with the key client-secret. A public client needs none.
    secret: ""
    # ConfigMap with the key ca.crt, if the provider has no certificate of a public CA.
    caConfigMap: ""
    scopes: [openid, profile, email]
    # Accept logins without the claim auth_time. Only for a provider that asks for credentials at every login.
    alwaysPrompts: false
  service:
    # ClusterIP, NodePort or LoadBalancer. ClusterIP needs an Ingress or another proxy.
    type: ClusterIP
    port: 443
    # With 0, Kubernetes chooses the port.
    nodePort: 0
    annotations: {}
  ingress:
    enabled: false
    className: ""
    # The controller must use HTTPS to the pods, use session affinity, and forward WebSockets and the Host header.
    # These annotations do that for ingress-nginx. Other controllers ignore them, and need their own.
    annotations:
      nginx.ingress.kubernetes.io/backend-protocol: HTTPS
      nginx.ingress.kubernetes.io/affinity: cookie
      nginx.ingress.kubernetes.io/affinity-mode: persistent
      nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
      nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
  resources:
    requests:
      cpu: 100m
      memory: 128Mi
    limits:
      memory: 1Gi
  # Additional flags of fieldplane-console, for example [--v=2].
  extraArgs: []

# Probe and runtime pods: the `template` field of a core/v1 PodTemplate. artifacts/kustomize/field-pods/podtemplate.yaml shows
# all fields that you can set.
fieldPods: {}

# Off by default, because the chart does not know the networks of your devices. A missing network disconnects running Units from their
# devices.
networkPolicies:
  enabled: false
  # Networks of the devices and of MQTT brokers, for example [192.0.2.0/24].
  deviceNetworks: []
  # Namespaces with probes and runtimes.
  namespaces: []
  # Namespace of the metrics collector.
  metricsNamespace: ""

# Monitors, alerts and the dashboard, for the Prometheus operator. docs/howto/monitor.md also has the steps without the operator.
monitoring:
  enabled: false
  # Labels by which your Prometheus selects its objects, for example {release: kube-prometheus-stack}.
  labels: {}
