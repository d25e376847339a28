{{- define "skein.haproxy.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
# After SIGUSR1, HAProxy accepts no new connections, and keeps the existing ones until
# the end of this time.
terminationGracePeriodSeconds: 300
securityContext:
  runAsNonRoot: true
  runAsUser: 99
  runAsGroup: 99
  seccompProfile: {type: RuntimeDefault}
  sysctls: [{name: net.ipv4.ip_local_port_range, value: "1024 65535"}]   # one port for each client
{{ include "skein.spread" "haproxy" }}
{{- end }}

{{- if .Values.haproxy.enabled }}
{{- $haproxy := .Values.haproxy }}{{ $pod := $haproxy.pod | default dict }}
{{- $config := .Files.Get "files/http.cfg" }}
# HAProxy in front of the edges.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: skein-haproxy
  labels: {{ include "skein.labels" "haproxy" }}
spec:
  replicas: {{ $haproxy.replicas }}
  minReadySeconds: 15
  selector: {matchLabels: {app.kubernetes.io/name: skein-haproxy}}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {{ include "skein.labels" "haproxy" }}
      annotations: {skein-mesh.io/config: {{ sha256sum $config | trunc 16 | quote }}}   # a new configuration replaces the pods
    spec:
      {{- include "skein.override" (list (include "skein.haproxy.pod" .) (omit $pod "volumes")) | nindent 6 }}
      containers:
        - name: haproxy
          image: {{ $haproxy.image }}
          command: [haproxy, -W, -db, -f, /etc/skein/haproxy/http.cfg]
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # HAProxy does not use the search domains of the cluster, so it needs the full name.
            - {name: EDGES, value: skein-edges.$(NAMESPACE).svc.{{ $haproxy.clusterDomain }}}
            - {name: MAXCONN, value: {{ $haproxy.maxClients | int | quote }}}
            {{- if has (include "skein.option" (list . "edge" "proxy-protocol") | lower) (list "true" "yes" "on" "1") }}
            - {name: PROXY_PROTOCOL, value: "on"}
            {{- end }}
            {{- if include "skein.option" (list . "edge" "public-tls-cert") }}
            {{- fail "haproxy.enabled sends plain HTTP to the edges: end TLS before HAProxy and remove public-tls-cert, or disable haproxy" }}
            {{- end }}
            {{- with $haproxy.trustedProxies }}
            - {name: TRUSTED_PROXIES, value: {{ join " " . | quote }}}
            - {name: TRUSTED_HOPS, value: {{ $haproxy.trustedHops | default 1 | quote }}}
            {{- end }}
          ports:
            - {name: clients, containerPort: 8080}
          lifecycle:
            preStop:
              exec: {command: [sleep, "10"]}   # until no Service sends new clients
          readinessProbe:
            tcpSocket: {port: clients}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            {{- toYaml $haproxy.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/skein/haproxy, readOnly: true}
      volumes:
        - name: config
          configMap: {name: skein-haproxy}
        {{- with $pod.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
---
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: skein-haproxy
  labels: {{ include "skein.labels" "haproxy" }}
  {{- with $haproxy.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $haproxy.service.type }}
  selector: {app.kubernetes.io/name: skein-haproxy}
  ports:
    - {{ include "skein.clientsPort" $ }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: skein-haproxy
  labels: {{ include "skein.labels" "haproxy" }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: skein-haproxy}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein-haproxy
  labels: {{ include "skein.labels" "haproxy" }}
data:
  http.cfg: |
    {{- $config | trimSuffix "\n" | nindent 4 }}
{{- end }}
