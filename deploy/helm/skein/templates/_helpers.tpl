{{/* The arguments of these templates are the root context and the name of a service. */}}

{{- define "skein.labels" -}}
{app.kubernetes.io/name: skein-{{ . }}, app.kubernetes.io/part-of: skein}
{{- end }}

{{- define "skein.image" -}}
{{- $root := first . }}{{ $name := last . }}
{{- $own := (index $root.Values $name).image | default dict }}{{/* --reuse-values omits new values */}}
{{- $program := eq $name "outbox" | ternary "skein" (print "skein-" $name) -}}
{{ $root.Values.image.prefix }}{{ $program }}:{{ coalesce $own.tag $root.Values.image.tag $root.Chart.AppVersion }}
{{- end }}

{{/* Prints the YAML of the first argument. The fields of the second one replace its fields. */}}
{{- define "skein.override" -}}
{{- $fields := first . | fromYaml }}
{{- range $key, $value := last . }}{{ $_ := set $fields $key $value }}{{ end }}
{{- toYaml $fields }}
{{- end }}

{{/* The fields of a pod, without containers. */}}
{{- define "skein.pod" -}}
{{- $values := index (first .).Values (last .) }}{{ $pod := $values.pod | default dict }}
{{- include "skein.override" (list (include "skein.podDefaults" .) (omit $pod "volumes")) }}
{{- with concat (include "skein.volumes" . | fromYamlArray) ($values.volumes | default list) ($pod.volumes | default list) }}
volumes:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "skein.podDefaults" -}}
{{- $root := first . }}{{ $name := last . -}}
terminationGracePeriodSeconds: {{ eq $name "edge" | ternary (include "skein.stop" $root | int) 60 }}
serviceAccountName: skein-{{ $name }}
automountServiceAccountToken: {{ or (eq $name "presence") (and (ne $name "outbox") (eq $root.Values.discovery "kubernetes")) }}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532   # reads the certificates
  seccompProfile: {type: RuntimeDefault}
{{ include "skein.spread" $name }}
{{- end }}

{{/* Distributes the pods of one version over zones, and over the nodes of a zone. */}}
{{- define "skein.spread" -}}
topologySpreadConstraints:
  {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
  - maxSkew: 1
    topologyKey: {{ . }}
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: {matchLabels: {app.kubernetes.io/name: skein-{{ $ }}}}
    matchLabelKeys: [pod-template-hash]   # during an update, pods of the old version do not count
  {{- end }}
{{- end }}

{{/* The variables of every service. */}}
{{- define "skein.identity" -}}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
- name: SKEIN_ID
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
{{- if eq .Values.tls "insecure" }}
- {name: SKEIN_INSECURE, value: "true"}
{{- else }}
- {name: SKEIN_TLS_CERT, value: /etc/skein/tls/tls.crt}
- {name: SKEIN_TLS_KEY, value: /etc/skein/tls/tls.key}
- {name: SKEIN_TLS_CA, value: /etc/skein/tls/ca.crt}
# Services connect to pods by IP address, so all certificates contain one common name.
- {name: SKEIN_TLS_SERVER_NAME, value: skein.internal}
{{- end }}
{{- end }}

{{/* The environment of members of the gossip. */}}
{{- define "skein.gossip" -}}
{{- if eq .Values.discovery "kubernetes" -}}
- {name: SKEIN_JOIN, value: "kubernetes:app.kubernetes.io/name in (skein-router,skein-presence):7946"}
{{- else -}}
- {name: SKEIN_JOIN, value: "skein-router-gossip:7946,skein-presence-gossip:7946"}
{{- end }}
- {name: SKEIN_GOSSIP, value: "[$(POD_IP)]:7946"}   # IPv6 addresses need the brackets
- name: SKEIN_GOSSIP_KEYS
  valueFrom: {secretKeyRef: {name: skein-gossip, key: keys}}
{{- end }}

{{/* The fields of the container of a service, without image and ports. */}}
{{- define "skein.container" -}}
{{- if and (include "skein.reloads" .) (not (include "skein.option" (append . "watch-config"))) -}}
args: [--watch-config]   # a version that cannot reload rejects this flag, instead of ignoring changes
{{ end -}}
{{ include "skein.process" . }}
# A busy process needs time to respond. A failed probe would move its load to other processes.
startupProbe:
  httpGet: {path: /healthz, port: admin}
  periodSeconds: 1
  timeoutSeconds: 5
  failureThreshold: 30
readinessProbe:
  httpGet: {path: /readyz, port: admin}
  periodSeconds: 1
  timeoutSeconds: 5
  failureThreshold: 3
livenessProbe:
  httpGet: {path: /healthz, port: admin}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 3
resources:
  {{- toYaml (index (first .).Values (last .)).resources | nindent 2 }}
{{- end }}

{{/* Environment, rights and files of a container. */}}
{{- define "skein.process" -}}
{{- $values := index (first .).Values (last .) -}}
envFrom:
  - configMapRef: {name: skein-cluster, optional: true}   # its key SKEIN_CLUSTER names the fleet for all services
env:
  {{- include "skein.env" . | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- with concat (include "skein.mounts" . | fromYamlArray) ($values.volumeMounts | default list) }}
volumeMounts:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "skein.mounts" -}}
{{- if ne (first .).Values.tls "insecure" }}
- {name: tls, mountPath: /etc/skein/tls, readOnly: true}
{{- end }}
{{- range $i, $secret := (index (first .).Values (last .)).secrets }}
- {name: secret-{{ $i }}, mountPath: /etc/skein/secrets/{{ $secret }}, readOnly: true}
{{- end }}
{{- include "skein.settingsMounts" . }}
{{- end }}

{{- define "skein.volumes" -}}
{{- if ne (first .).Values.tls "insecure" }}
# The keys have the names that cert-manager uses. Skein reads the files again when
# Kubernetes updates them.
- name: tls
  secret:
    secretName: skein-{{ last . }}-tls
    defaultMode: 0440
    items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
{{- end }}
{{- range $i, $secret := (index (first .).Values (last .)).secrets }}
- {name: secret-{{ $i }}, secret: {secretName: {{ quote $secret }}, defaultMode: 0440}}
{{- end }}
{{- include "skein.settingsVolumes" . }}
{{- end }}

{{/* A budget and an account, which every service has. */}}
{{- define "skein.common" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: skein-{{ . }}
  labels: {{ include "skein.labels" . }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: skein-{{ . }}}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: skein-{{ . }}
  labels: {{ include "skein.labels" . }}
{{- end }}

{{/* The services of a member of the gossip. */}}
{{- define "skein.services" -}}
{{- $root := first . }}{{ $name := last . -}}
# For edges and backends.
apiVersion: v1
kind: Service
metadata:
  name: skein-{{ $name }}
  labels: {{ include "skein.labels" $name }}
spec:
  selector: {app.kubernetes.io/name: skein-{{ $name }}}
  ports:
    - {name: grpc, port: {{ eq $name "router" | ternary 5000 6000 }}, targetPort: grpc, appProtocol: {{ eq $root.Values.tls "insecure" | ternary "kubernetes.io/h2c" "https" }}}
    {{- if eq $name "router" }}
    - {name: api, port: 5002, targetPort: api}   # it needs the setting http
    {{- end }}
---
# The addresses of all pods, because members connect to each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: skein-{{ $name }}-gossip
  labels: {{ include "skein.labels" $name }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: skein-{{ $name }}}
  ports:
    - {name: gossip-tcp, port: 7946, targetPort: gossip-tcp}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
{{- end }}

{{/* The port of a Service for clients, to which a route can lead. */}}
{{- define "skein.clientsPort" -}}
{{- $protocol := dig "appProtocol" "" (.Values.httpRoute | default dict) -}}
{name: clients, port: 80, targetPort: clients{{ with $protocol }}, appProtocol: {{ toJson . }}{{ end }}}
{{- end }}
