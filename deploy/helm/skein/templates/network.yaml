# Every pod can connect to the client port of an edge. The other ports are restricted.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: skein-edge
  labels: {{ include "skein.labels" "edge" }}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: skein-edge}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: clients}]
    - from:   # load balancers, for health checks and weights
        - podSelector: {matchLabels: {app.kubernetes.io/name: skein-haproxy}}
        - namespaceSelector: {matchLabels: {skein-mesh.io/balancers: "true"}}
      ports: [{port: admin}, {port: agent}]
    - from:   # namespaces that scrape metrics
        - {namespaceSelector: {matchLabels: {skein-mesh.io/monitoring: "true"}}}
      ports: [{port: admin}]
{{- range list "router" "presence" }}
---
# gRPC is open to the fleet and to backends; gossip to routers and presence instances.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: skein-{{ . }}
  labels: {{ include "skein.labels" . }}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: skein-{{ . }}}}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/name: skein-edge}}}, {podSelector: {matchLabels: {app.kubernetes.io/name: skein-router}}}, {podSelector: {matchLabels: {app.kubernetes.io/name: skein-presence}}}]
      ports: [{port: grpc}]
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/name: skein}}}]   # operator.json
      ports: [{port: grpc}]
    - from:   # pods of backends and operators with this label, in namespaces with this label
        - namespaceSelector: {matchLabels: {skein-mesh.io/backends: "true"}}
          podSelector: {matchLabels: {skein-mesh.io/backend: "true"}}
      ports: [{port: grpc}{{ if eq . "router" }}, {port: api}{{ end }}]
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/name: skein-router}}}, {podSelector: {matchLabels: {app.kubernetes.io/name: skein-presence}}}]
      ports: [{port: gossip-tcp}, {port: gossip-udp, protocol: UDP}]
    - from:   # namespaces that scrape metrics
        - {namespaceSelector: {matchLabels: {skein-mesh.io/monitoring: "true"}}}
      ports: [{port: admin}]
{{- if and (eq . "router") $.Values.outbox.enabled }}
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/name: skein-outbox}}}]
      ports: [{port: grpc}]
{{- end }}
{{- if eq . "presence" }}
    - from:   # Envoy, for the edges and their weights
        - namespaceSelector: {matchLabels: {skein-mesh.io/balancers: "true"}}
      ports: [{port: grpc}]
    - ports: [{port: dashboard}]   # it has a login, and is closed by default
{{- end }}
{{- end }}
