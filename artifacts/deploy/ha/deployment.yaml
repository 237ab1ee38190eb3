apiVersion: apps/v1
kind: Deployment
metadata:
  name: fieldplane-apiserver
  namespace: fieldplane-system
spec:
  replicas: 3
  # The aggregator must notice the new pods before the old ones terminate.
  minReadySeconds: 30
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 100%
      maxUnavailable: 0
  template:
    spec:
      # One replica on each node. Pod anti-affinity has matchLabelKeys only since Kubernetes 1.31.
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        minDomains: 3
        whenUnsatisfiable: DoNotSchedule
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: fieldplane-apiserver
        # Old and new replicas may share a node. Otherwise a rolling update could not proceed on three nodes.
        matchLabelKeys: [pod-template-hash]
      containers:
      - name: fieldplane-apiserver
        args:
        - --secure-port=8443
        - --field-pod-priority-class=fieldplane-field-pods
        - --etcd-servers=https://etcd.fieldplane-etcd.svc:2379
        - --etcd-cafile=/etc/fieldplane/etcd/ca.crt
        - --etcd-certfile=/etc/fieldplane/etcd/tls.crt
        - --etcd-keyfile=/etc/fieldplane/etcd/tls.key
        - --journal-url-file=/etc/fieldplane/journal/url
        # While a replica stops, it still serves requests until clients use another one.
        - --shutdown-delay-duration=5s
        volumeMounts:
        - mountPath: /var/lib/fieldplane
          $patch: delete
        - name: etcd-client
          mountPath: /etc/fieldplane/etcd
          readOnly: true
        - name: journal
          mountPath: /etc/fieldplane/journal
          readOnly: true
      volumes:
      - name: store
        $patch: delete
      - name: etcd-client
        secret:
          secretName: fieldplane-etcd-client
          defaultMode: 0440
      - name: journal
        secret:
          secretName: fieldplane-journal
          defaultMode: 0440
