{{- define "skein.edge.env" -}}
- {name: SKEIN_LISTEN, value: ":4000"}
- {name: SKEIN_ADMIN, value: ":4001"}
- {name: SKEIN_AGENT, value: ":4002"}
{{- if eq .Values.discovery "kubernetes" }}
- {name: SKEIN_ROUTERS, value: "kubernetes:app.kubernetes.io/name=skein-router:5000"}
{{- else }}
- {name: SKEIN_ROUTERS, value: "skein-router:5000"}
{{- end }}
{{- if eq .Values.tls "insecure" }}
- name: SKEIN_GOSSIP_KEYS   # without a certificate, an edge authenticates with this key
  valueFrom: {secretKeyRef: {name: skein-gossip, key: keys}}
{{- end }}
- {name: SKEIN_ADVERTISE, value: "[$(POD_IP)]:4000"}   # for Envoy
- name: SKEIN_REVISION   # during an update, clients move to edges that do not restart again
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}
- {name: SKEIN_DRAIN_DELAY, value: {{ .Values.edge.drainDelay }}s}
{{- if not (kindIs "invalid" .Values.edge.drainSpread) }}
- {name: SKEIN_DRAIN_SPREAD, value: {{ .Values.edge.drainSpread }}s}
{{- end }}
{{- if not (dig "limits" "cpu" "" .Values.edge.resources) }}
# Without a CPU limit, Go would use all cores of the node, and high-cpu would have no effect.
- name: GOMAXPROCS
  valueFrom: {resourceFieldRef: {resource: requests.cpu}}   # rounded up
{{- end }}
{{- end -}}

# Edges serve client connections.
{{- $edge := .Values.edge }}
{{- $checkedPort := .Values.haproxy.enabled | ternary "skein.fixedPort" "skein.port" }}
{{- $groups := dict }}
{{- include "skein.groups" (list $ $groups) }}
{{- include "skein.checkGroups" (list $ $groups) }}
{{- include "skein.checkOmissions" (list $ $groups) }}
{{- range $deployment, $group := $groups }}
{{- $service := list $group "edge" }}
{{- $replicas := include "skein.edge.replicas" (list $groups $deployment) }}
{{- /* A selector cannot change, so only green has a label. Each Deployment manages only the pods that it owns. */}}
{{- $label := eq $deployment "skein-edge" | ternary "" ", skein-mesh.io/group: green" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $deployment }}
  labels: {{ include "skein.labels" "edge" }}
  {{- if not $replicas }}
  annotations: {skein-mesh.io/replicas: autoscaler}
  {{- end }}
spec:
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  # The next edge stops after minReadySeconds, so that only one edge closes its sockets at a
  # time, even if slow handlers extend its drain.
  minReadySeconds: {{ include "skein.turn" $group }}
  selector: {matchLabels: {app.kubernetes.io/name: skein-edge{{ $label }}}}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}   # replace one pod at a time, and start the new one first
  template:
    metadata:
      labels: {app.kubernetes.io/name: skein-edge, app.kubernetes.io/part-of: skein{{ $label }}}
      {{- with include "skein.annotations" $service }}
      {{ . }}
      {{- end }}
    spec:
      {{- include "skein.pod" $service | nindent 6 }}
      containers:
        - name: edge
          image: {{ include "skein.image" $service }}
          ports:
            - {name: clients, containerPort: {{ include "skein.fixedPort" (list $group "edge" "listen" 4000) }}}
            - {name: admin, containerPort: {{ include $checkedPort (list $group "edge" "admin" 4001) }}}
            - {name: agent, containerPort: {{ include $checkedPort (list $group "edge" "agent" 4002) }}}
          {{- include "skein.container" $service | nindent 10 }}
---
{{- end }}
# For clients, behind an Ingress, a Gateway or a load balancer.
apiVersion: v1
kind: Service
metadata:
  name: skein-edge
  labels: {{ include "skein.labels" "edge" }}
  {{- with $edge.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $edge.service.type }}
  selector: {app.kubernetes.io/name: skein-edge}
  ports:
    - {{ include "skein.clientsPort" $ }}
---
# The addresses of all ready edges, for HAProxy's server-template.
apiVersion: v1
kind: Service
metadata:
  name: skein-edges
  labels: {{ include "skein.labels" "edge" }}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: skein-edge}
  ports:
    - {name: clients, port: 4000, targetPort: clients}
---
{{ include "skein.common" "edge" }}
{{- range $groups }}
{{- include "skein.configMap" (list . "edge") }}
{{- end }}
