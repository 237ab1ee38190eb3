{{- $console := .Values.console }}
{{- if $console.url }}
{{- $oidc := $console.oidc }}
{{- $tlsSecret := $console.tlsSecret | default "fieldplane-console-generated-tls" }}

{{- if not (regexMatch `^https://([a-z0-9]([a-z0-9.-]*[a-z0-9])?|\[[0-9a-f:]+\])(:[0-9]+)?/?$` $console.url) }}
  {{- fail (printf "console.url is %s, but must be like https://console.example.com, in lower case and without a path" $console.url) }}
{{- end }}
{{- $host := (urlParse $console.url).hostname }}
{{- $isAddress := regexMatch `^[0-9.]+$|:` $host }}
{{- if and (or $oidc.issuerURL $oidc.clientID $oidc.secret $oidc.caConfigMap) (not (and $oidc.issuerURL $oidc.clientID)) }}
  {{- fail "console.oidc is incomplete. Set both console.oidc.issuerURL and console.oidc.clientID" }}
{{- end }}
{{- if and $console.ingress.enabled $isAddress }}
  {{- fail (printf "console.url is %s, but an Ingress needs a host name. Use a name, or turn off console.ingress" $console.url) }}
{{- end }}
{{- if and $console.service.nodePort (eq $console.service.type "ClusterIP") }}
  {{- fail "console.service.nodePort is set, but the type ClusterIP has no such port. Set console.service.type to NodePort" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fieldplane-console
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "fieldplane.consoleLabels" . | nindent 4 }}
spec:
  replicas: 2
  # A load balancer must notice a new pod before an old one terminates.
  minReadySeconds: 10
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: fieldplane-console
  template:
    metadata:
      labels:
        {{- include "fieldplane.consoleLabels" . | nindent 8 }}
    spec:
      # The console has no permissions of its own. It uses the tokens of people and stations.
      automountServiceAccountToken: false
      {{- include "fieldplane.podSettings" . | trim | nindent 6 }}
      {{- if not .Values.priorityClassName }}
      priorityClassName: fieldplane-apiserver
      {{- end }}
      topologySpreadConstraints:
      # Only a preference: without a second node, a pod that cannot start would block each drain.
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: fieldplane-console
        matchLabelKeys: [pod-template-hash]
      containers:
      - name: fieldplane-console
        image: {{ include "fieldplane.image" (list . "fieldplane-console") }}
        args:
        - --listen=:8443
        - --url={{ trimSuffix "/" $console.url }}
        - --tls-cert-file=/etc/fieldplane/tls/tls.crt
        - --tls-private-key-file=/etc/fieldplane/tls/tls.key
        - --api-server-ca-file=/var/run/fieldplane/kube-root-ca/ca.crt
        - --site={{ $console.site }}
        - --idle-timeout={{ $console.idleTimeout }}
        {{- if $oidc.issuerURL }}
        - {{ print "--oidc-issuer-url=" $oidc.issuerURL | quote }}
        - {{ print "--oidc-client-id=" $oidc.clientID | quote }}
        - {{ print "--oidc-scopes=" (join "," $oidc.scopes) | quote }}
        {{- end }}
        {{- if $oidc.alwaysPrompts }}
        - --oidc-always-prompts
        {{- end }}
        {{- if $oidc.secret }}
        - --oidc-client-secret-file=/etc/fieldplane/oidc-client/client-secret
        {{- end }}
        {{- if $oidc.caConfigMap }}
        - --oidc-ca-file=/etc/fieldplane/oidc-ca/ca.crt
        {{- end }}
        {{- with $console.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - name: https
          containerPort: 8443
        livenessProbe:
          httpGet:
            scheme: HTTPS
            port: https
            path: /healthz
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet:
            scheme: HTTPS
            port: https
            path: /healthz
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 3
        lifecycle:
          # Browsers reconnect when the process exits. By then, the Service must route to the other replica.
          preStop:
            sleep:
              seconds: 5
        resources:
          {{- toYaml $console.resources | nindent 10 }}
        {{- include "fieldplane.containerSettings" . | trim | nindent 8 }}
        volumeMounts:
        - name: tls
          mountPath: /etc/fieldplane/tls
          readOnly: true
        - name: kube-root-ca
          mountPath: /var/run/fieldplane/kube-root-ca
          readOnly: true
        {{- if $oidc.secret }}
        - name: oidc-client
          mountPath: /etc/fieldplane/oidc-client
          readOnly: true
        {{- end }}
        {{- if $oidc.caConfigMap }}
        - name: oidc-ca
          mountPath: /etc/fieldplane/oidc-ca
          readOnly: true
        {{- end }}
      volumes:
      - name: tls
        secret:
          secretName: {{ $tlsSecret | quote }}
          defaultMode: 0440
      - name: kube-root-ca
        configMap:
          name: kube-root-ca.crt
      {{- with $oidc.secret }}
      - name: oidc-client
        secret:
          secretName: {{ . | quote }}
          defaultMode: 0440
      {{- end }}
      {{- with $oidc.caConfigMap }}
      - name: oidc-ca
        configMap:
          name: {{ . | quote }}
      {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fieldplane-console
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "fieldplane.consoleLabels" . | nindent 4 }}
spec:
  minAvailable: 1
  # An unhealthy console must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: fieldplane-console
---
apiVersion: v1
kind: Service
metadata:
  name: fieldplane-console
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "fieldplane.consoleLabels" . | nindent 4 }}
  {{- with $console.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $console.service.type }}
  # A login session exists on only one replica, for up to 16 hours.
  sessionAffinity: ClientIP
  sessionAffinityConfig:
    clientIP:
      timeoutSeconds: 86400
  selector:
    app.kubernetes.io/name: fieldplane-console
  ports:
  - name: https
    appProtocol: https
    port: {{ int $console.service.port }}
    targetPort: https
    {{- with $console.service.nodePort }}
    nodePort: {{ int . }}
    {{- end }}
{{- if $console.ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: fieldplane-console
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "fieldplane.consoleLabels" . | nindent 4 }}
  {{- with $console.ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $console.ingress.className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  tls:
  - hosts: [{{ $host | quote }}]
    secretName: {{ $tlsSecret | quote }}
  rules:
  - host: {{ $host | quote }}
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: fieldplane-console
            port:
              name: https
{{- end }}
{{- if not $console.tlsSecret }}
{{- /* Browsers trust the previous certificate, so it stays while the host is the same. Without a cluster, lookup finds nothing. */}}
{{- $previous := lookup "v1" "Secret" .Release.Namespace $tlsSecret }}
{{- $data := $previous.data }}
{{- if ne (dig "metadata" "annotations" "fieldplane.dev/host" "" $previous) $host }}
  {{- /* The key of the CA is not stored, so the CA cannot sign for other hosts. Apple's systems accept at most 825 days. */}}
  {{- $ca := genCA (print "fieldplane console " (now | date "2006-01-02 15:04:05")) 825 }}
  {{- $addresses := ternary (list $host) list $isAddress }}
  {{- $names := append (ternary list (list $host) $isAddress) (printf "fieldplane-console.%s.svc" .Release.Namespace) }}
  {{- $signed := genSignedCert "fieldplane-console" $addresses $names 824 $ca }}
  {{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $signed.Cert) "tls.key" (b64enc $signed.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $tlsSecret }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "fieldplane.consoleLabels" . | nindent 4 }}
  annotations:
    fieldplane.dev/host: {{ $host | quote }}
type: kubernetes.io/tls
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
{{- if .Values.networkPolicies.enabled }}
---
# The addresses of the screens are not known here, so every client may connect.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: fieldplane-console
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "fieldplane.consoleLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: fieldplane-console
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: 8443
{{- end }}
{{- end }}
