{{- $external := not (empty .Values.etcd.servers) }}
{{- $podTemplate := include "fieldplane.podTemplate" . }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fieldplane-apiserver
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: fieldplane-apiserver
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  {{- if $external }}
  # The aggregator must notice the new pods before the old ones terminate.
  minReadySeconds: 30
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 100%
      maxUnavailable: 0
  {{- else }}
  # The old pod must terminate before the new one can lock the store.
  strategy:
    type: Recreate
  {{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: fieldplane-apiserver
  template:
    metadata:
      labels:
        {{- $labels := dict "app.kubernetes.io/name" "fieldplane-apiserver" "app.kubernetes.io/part-of" "fieldplane" }}
        {{- merge $labels .Values.podLabels (include "fieldplane.labels" . | fromYaml) | toYaml | nindent 8 }}
      {{- if or $podTemplate .Values.podAnnotations }}
      annotations:
        {{- if $podTemplate }}
        # The server reads the file only at startup.
        checksum/field-pods: {{ sha256sum $podTemplate }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
    spec:
      serviceAccountName: fieldplane-apiserver
      # The kube-apiserver's watches need time to drain.
      terminationGracePeriodSeconds: 60
      {{- include "fieldplane.podSettings" . | trim | nindent 6 }}
      {{- if not .Values.priorityClassName }}
      priorityClassName: fieldplane-apiserver
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if or $external .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
      {{- if $external }}
      # One replica on each node. Pod anti-affinity has matchLabelKeys only since Kubernetes 1.31.
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        minDomains: {{ .Values.replicas }}
        whenUnsatisfiable: DoNotSchedule
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: fieldplane-apiserver
        # Old and new replicas may share a node. Otherwise a rolling update could not proceed on three nodes.
        matchLabelKeys: [pod-template-hash]
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- with .Values.initContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
      - name: fieldplane-apiserver
        image: {{ include "fieldplane.image" (list . "fieldplane-apiserver") }}
        args:
        - --secure-port=8443
        {{- /* Probes and runtimes could preempt a server whose class has an unknown value. */}}
        {{- if regexMatch "^(system-.*|fieldplane-apiserver)?$" (.Values.priorityClassName | default "") }}
        - --field-pod-priority-class=fieldplane-field-pods
        {{- end }}
        {{- if $external }}
        - --etcd-servers={{ join "," .Values.etcd.servers }}
        - --etcd-cafile=/etc/fieldplane/etcd/ca.crt
        - --etcd-certfile=/etc/fieldplane/etcd/tls.crt
        - --etcd-keyfile=/etc/fieldplane/etcd/tls.key
        - --journal-url-file=/etc/fieldplane/journal/url
        # While a replica stops, it still serves requests until clients use another one.
        - --shutdown-delay-duration=5s
        {{- else }}
        # A directory in the volume, because the volume itself cannot have the mode 0700.
        - --data-dir=/var/lib/fieldplane/store
        {{- end }}
        {{- /* The server knows the images of its release. */}}
        {{- range $program, $flag := dict "io-probe" "io-probe-image" "unit-runtime" "unit-runtime-image" }}
        {{- $image := include "fieldplane.image" (list $ $program) }}
        {{- if ne $image (printf "registry.invalid/fieldplane/%s:v%s" $program $.Chart.AppVersion) }}
        - --{{ $flag }}={{ $image }}
        {{- end }}
        {{- end }}
        {{- if $podTemplate }}
        - --field-pod-template=/etc/fieldplane/field-pods/podtemplate.yaml
        {{- end }}
        {{- if .Values.backup.existingClaim }}
        - --backup-volume=/var/lib/fieldplane-backup
        {{- end }}
        {{- if .Values.backup.store.secret }}
        - --store-backup-secret={{ .Values.backup.store.secret }}
        - {{ printf "--store-backup-schedule=%s" .Values.backup.store.schedule | quote }}
        - --store-backup-keep={{ int .Values.backup.store.keep }}
        {{- end }}
        {{- with .Values.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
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
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.extraEnvFrom }}
        envFrom:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        ports:
        - name: https
          containerPort: 8443
        startupProbe:
          httpGet:
            scheme: HTTPS
            port: https
            path: /livez
          periodSeconds: 2
          # Ten minutes: the server reads a large store before it responds.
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
          {{- toYaml .Values.resources | nindent 10 }}
        {{- include "fieldplane.containerSettings" . | trim | nindent 8 }}
        volumeMounts:
        {{- if $external }}
        - name: etcd-client
          mountPath: /etc/fieldplane/etcd
          readOnly: true
        - name: journal
          mountPath: /etc/fieldplane/journal
          readOnly: true
        {{- else }}
        - name: store
          mountPath: /var/lib/fieldplane
        {{- end }}
        {{- if $podTemplate }}
        - name: field-pods
          mountPath: /etc/fieldplane/field-pods
          readOnly: true
        {{- end }}
        {{- if .Values.backup.existingClaim }}
        - name: backup
          mountPath: /var/lib/fieldplane-backup
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.extraContainers }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      volumes:
      {{- with .Values.extraVolumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- if $external }}
      - name: etcd-client
        secret:
          secretName: {{ .Values.etcd.clientSecret }}
          defaultMode: 0440
      - name: journal
        secret:
          secretName: {{ .Values.journal.secret }}
          defaultMode: 0440
      {{- else }}
      - name: store
        persistentVolumeClaim:
          claimName: {{ .Values.storage.existingClaim | default "fieldplane-apiserver" | quote }}
      {{- end }}
      {{- with .Values.backup.existingClaim }}
      - name: backup
        persistentVolumeClaim:
          claimName: {{ . | quote }}
      {{- end }}
      {{- if $podTemplate }}
      - name: field-pods
        configMap:
          name: fieldplane-field-pods
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: fieldplane-field-pods
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
data:
  podtemplate.yaml: |
    {{- $podTemplate | nindent 4 }}
{{- end }}
