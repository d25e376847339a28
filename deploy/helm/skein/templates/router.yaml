{{- define "skein.router.env" -}}
{{ include "skein.gossip" . }}
- {name: SKEIN_GRPC, value: ":5000"}
- {name: SKEIN_GRPC_ADVERTISE, value: "[$(POD_IP)]:5000"}
- {name: SKEIN_ADMIN, value: ":5001"}
{{- end -}}

# Routers deliver messages between edges.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: skein-router
  labels: {{ include "skein.labels" "router" }}
spec:
  replicas: {{ .Values.router.replicas }}
  minReadySeconds: 15   # a router needs up to 10 s to hand over its topics, so only one stops at a time
  selector: {matchLabels: {app.kubernetes.io/name: skein-router}}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}   # replace one pod at a time, and start the new one first
  template:
    metadata:
      labels: {{ include "skein.labels" "router" }}
    spec:
      {{- include "skein.pod" (list $ "router") | nindent 6 }}
      containers:
        - name: router
          image: {{ include "skein.image" (list $ "router") }}
          ports:
            - {name: grpc, containerPort: {{ include "skein.fixedPort" (list $ "router" "grpc" 5000) }}}
            - {name: admin, containerPort: {{ include "skein.port" (list $ "router" "admin" 5001) }}}
            - {name: api, containerPort: {{ include "skein.port" (list $ "router" "http" 5002) }}}
            - {name: gossip-tcp, containerPort: {{ include "skein.fixedPort" (list $ "router" "gossip" 7946) }}}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
          {{- include "skein.container" (list $ "router") | nindent 10 }}
---
{{ include "skein.services" (list $ "router") }}
---
{{ include "skein.common" "router" }}
{{- include "skein.configMap" (list $ "router") }}
