{{- define "skein.presence.env" -}}
{{ include "skein.gossip" . }}
- {name: SKEIN_GRPC, value: ":6000"}
- {name: SKEIN_GRPC_ADVERTISE, value: "[$(POD_IP)]:6000"}
- {name: SKEIN_ADMIN, value: ":6001"}
# When you scale edges down, Kubernetes removes those with the fewest connections.
- {name: SKEIN_KUBERNETES_DELETION_COST, value: "true"}
{{- end -}}

# Presence instances track online users and balance the connections.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: skein-presence
  labels: {{ include "skein.labels" "presence" }}
spec:
  replicas: {{ .Values.presence.replicas }}
  minReadySeconds: 15   # only one instance stops at a time
  selector: {matchLabels: {app.kubernetes.io/name: skein-presence}}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}   # replace one pod at a time, and start the new one first
  template:
    metadata:
      labels: {{ include "skein.labels" "presence" }}
    spec:
      {{- include "skein.pod" (list $ "presence") | nindent 6 }}
      containers:
        - name: presence
          image: {{ include "skein.image" (list $ "presence") }}
          ports:
            - {name: grpc, containerPort: {{ include "skein.fixedPort" (list $ "presence" "grpc" 6000) }}}
            - {name: admin, containerPort: {{ include "skein.port" (list $ "presence" "admin" 6001) }}}
            - {name: dashboard, containerPort: {{ include "skein.port" (list $ "presence" "dashboard" 6002) }}}
            - {name: gossip-tcp, containerPort: {{ include "skein.fixedPort" (list $ "presence" "gossip" 7946) }}}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
          {{- include "skein.container" (list $ "presence") | nindent 10 }}
---
{{ include "skein.services" (list $ "presence") }}
---
# For the Ingress of the dashboard. It needs the settings dashboard and dashboard-url.
apiVersion: v1
kind: Service
metadata:
  name: skein-dashboard
  labels: {{ include "skein.labels" "presence" }}
spec:
  selector: {app.kubernetes.io/name: skein-presence}
  sessionAffinity: ClientIP   # each pod stores its own sessions
  ports:
    - {name: http, port: 80, targetPort: dashboard}
---
{{ include "skein.common" "presence" }}
{{- include "skein.configMap" (list $ "presence") }}
---
# To set the annotation controller.kubernetes.io/pod-deletion-cost of edges.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: skein-pod-deletion-cost
  labels: {app.kubernetes.io/part-of: skein}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: skein-pod-deletion-cost
  labels: {app.kubernetes.io/part-of: skein}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: skein-pod-deletion-cost}
subjects:
  - {kind: ServiceAccount, name: skein-presence}
