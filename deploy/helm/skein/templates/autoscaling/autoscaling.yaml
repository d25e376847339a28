{{- $groups := dict }}{{ include "skein.groups" (list $ $groups) }}
{{- if .Values.autoscaling.enabled }}
{{- range $deployment, $group := $groups }}
---
# Adds edges fast. Removes one edge at a time, after its predecessor has moved its clients.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ eq (len $groups) 1 | ternary "skein-edge" $deployment }}
  labels: {{ include "skein.labels" "edge" }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $deployment }}}
  {{- include "skein.edge.range" (list $groups $deployment) | nindent 2 }}
  metrics:
    {{- with .Values.autoscaling.connections }}
    - type: Pods
      pods: {metric: {name: skein_socket_connections}, target: {type: AverageValue, averageValue: "{{ int . }}"}}
    {{- end }}
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: {{ .Values.autoscaling.cpu }}}}
  behavior:
    scaleUp:
      policies: [{type: Percent, value: 50, periodSeconds: 60}, {type: Pods, value: 2, periodSeconds: 60}]
    scaleDown:
      stabilizationWindowSeconds: 900   # short pauses in the traffic must not move clients
      policies: [{type: Pods, value: 1, periodSeconds: {{ max 180 (include "skein.drain" $group | add 12) }}}]
{{- end }}
{{- end }}
