{{- define "skein.outbox.env" -}}
- {name: SKEIN_ROUTER, value: "skein-router:5000"}
- {name: SKEIN_ADMIN, value: ":7001"}
- name: SKEIN_DATABASE
  valueFrom: {secretKeyRef: {name: skein-outbox, key: database}}
{{- end -}}

{{- if .Values.outbox.enabled -}}
# Publishes the rows of the PostgreSQL table skein_outbox.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: skein-outbox
  labels: {{ include "skein.labels" "outbox" }}
spec:
  replicas: {{ .Values.outbox.replicas }}
  selector: {matchLabels: {app.kubernetes.io/name: skein-outbox}}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {{ include "skein.labels" "outbox" }}
    spec:
      {{- include "skein.pod" (list $ "outbox") | nindent 6 }}
      containers:
        - name: outbox
          image: {{ include "skein.image" (list $ "outbox") }}
          args: [outbox]
          ports:
            - {name: admin, containerPort: {{ include "skein.port" (list $ "outbox" "admin" 7001) }}}
          {{- include "skein.container" (list $ "outbox") | nindent 10 }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: skein-outbox
  labels: {{ include "skein.labels" "outbox" }}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: skein-outbox}}
  policyTypes: [Ingress]
  ingress:
    - from:   # namespaces that scrape metrics
        - {namespaceSelector: {matchLabels: {skein-mesh.io/monitoring: "true"}}}
      ports: [{port: admin}]
---
{{ include "skein.common" "outbox" }}
{{- end }}
