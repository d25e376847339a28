{{- if .Values.monitoring.enabled }}
# Scrapes all processes of the fleet. The alerts need the labels job and fleet.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: skein
  labels:
    app.kubernetes.io/part-of: skein
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [skein-edge, skein-router, skein-presence{{ if .Values.outbox.enabled }}, skein-outbox{{ end }}]}
  jobLabel: app.kubernetes.io/name
  podMetricsEndpoints:
    - port: admin
      honorLabels: true   # Skein's label namespace is the prefix of topics
      relabelings:
        - {sourceLabels: [__meta_kubernetes_namespace], targetLabel: fleet}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: skein
  labels:
    app.kubernetes.io/part-of: skein
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- .Files.Get "files/rules.yaml" | nindent 2 }}
---
# The sidecar of Grafana's Helm chart loads ConfigMaps with the label grafana_dashboard.
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein-grafana
  labels: {app.kubernetes.io/part-of: skein, grafana_dashboard: "1"}
data:
  skein.json: {{ .Files.Get "files/dashboard.json" | fromJson | toJson | quote }}
{{- end }}
