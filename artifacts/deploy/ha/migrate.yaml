# Copies the embedded store to the etcd cluster of deployment.yaml, and the journal to its PostgreSQL. Run it after the Deployment is scaled
# to 0, and before `kubectl apply -k artifacts/deploy/ha`. Set the same --etcd-servers.
apiVersion: batch/v1
kind: Job
metadata:
  name: fieldplane-migrate
  namespace: fieldplane-system
  labels:
    app.kubernetes.io/part-of: fieldplane
spec:
  backoffLimit: 3
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      # The volume may be on a control plane.
      tolerations:
      - key: node-role.kubernetes.io/control-plane
        operator: Exists
        effect: NoSchedule
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: migrate
        image: registry.invalid/fieldplane/fieldplane-apiserver:v0.1.0
        args:
        - migrate
        - --data-dir=/var/lib/fieldplane/store
        - --etcd-servers=https://etcd.fieldplane-etcd.svc:2379
        - --etcd-cafile=/etc/fieldplane/etcd/ca.crt
        - --etcd-certfile=/etc/fieldplane/etcd/tls.crt
        - --etcd-keyfile=/etc/fieldplane/etcd/tls.key
        - --journal-url-file=/etc/fieldplane/journal/url
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: store
          mountPath: /var/lib/fieldplane
        - name: etcd-client
          mountPath: /etc/fieldplane/etcd
          readOnly: true
        - name: journal
          mountPath: /etc/fieldplane/journal
          readOnly: true
      volumes:
      - name: store
        persistentVolumeClaim:
          claimName: fieldplane-apiserver
      - name: etcd-client
        secret:
          secretName: fieldplane-etcd-client
          defaultMode: 0440
      - name: journal
        secret:
          secretName: fieldplane-journal
          defaultMode: 0440
