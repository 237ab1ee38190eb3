apiVersion: apps/v1
kind: Deployment
metadata:
  name: fieldplane-apiserver
  namespace: fieldplane-system
  labels:
    app.kubernetes.io/name: fieldplane-apiserver
    app.kubernetes.io/part-of: fieldplane
spec:
  # One process owns the embedded store: the old pod must be gone before the new one can lock it.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: fieldplane-apiserver
  template:
    metadata:
      labels:
        app.kubernetes.io/name: fieldplane-apiserver
        app.kubernetes.io/part-of: fieldplane
    spec:
      serviceAccountName: fieldplane-apiserver
      # The kube-apiserver's watches need time to drain.
      terminationGracePeriodSeconds: 60
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
      - key: node-role.kubernetes.io/control-plane
        operator: Exists
        effect: NoSchedule
      # The server closes its own Node with this taint when it drains it.
      - key: fieldplane.dev/maintenance
        operator: Exists
        effect: NoSchedule
      priorityClassName: fieldplane-apiserver
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise each start loosens the 0700 permissions of the store, file by file.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: fieldplane-apiserver
        image: registry.invalid/fieldplane/fieldplane-apiserver
        args:
        - --secure-port=8443
        - --field-pod-priority-class=fieldplane-field-pods
        # A directory inside the volume, so that this user owns it and can set mode 0700.
        - --data-dir=/var/lib/fieldplane/store
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        ports:
        - name: https
          containerPort: 8443
        startupProbe:
          httpGet:
            scheme: HTTPS
            port: https
            path: /livez
          periodSeconds: 2
          # Ten minutes: a large store is read before the server responds.
          failureThreshold: 300
        livenessProbe:
          httpGet:
            scheme: HTTPS
            port: https
            path: /livez
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet:
            scheme: HTTPS
            port: https
            path: /readyz
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 3
        resources:
          requests:
            cpu: 200m
            memory: 512Mi
          limits:
            memory: 2Gi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: store
          mountPath: /var/lib/fieldplane
      volumes:
      - name: store
        persistentVolumeClaim:
          claimName: fieldplane-apiserver
