# Source: skein/templates/presence.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: skein-presence
  labels: {app.kubernetes.io/name: skein-presence, app.kubernetes.io/part-of: skein}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: skein-presence}}
---
# Source: skein/templates/presence.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: skein-presence
  labels: {app.kubernetes.io/name: skein-presence, app.kubernetes.io/part-of: skein}
---
# Source: skein/templates/presence.yaml
# The options that the pods reload without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein-presence-settings
  labels: {app.kubernetes.io/name: skein-presence, app.kubernetes.io/part-of: skein}
data:
  skein.yaml: |
    log_level: info
    watch_config: true
    ...
---
# Source: skein/templates/presence.yaml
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
# Source: skein/templates/presence.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: skein-pod-deletion-cost
  labels: {app.kubernetes.io/part-of: skein}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: skein-pod-deletion-cost}
subjects:
  - {kind: ServiceAccount, name: skein-presence}
---
# Source: skein/templates/presence.yaml
# For edges and backends.
apiVersion: v1
kind: Service
metadata:
  name: skein-presence
  labels: {app.kubernetes.io/name: skein-presence, app.kubernetes.io/part-of: skein}
spec:
  selector: {app.kubernetes.io/name: skein-presence}
  ports:
    - {name: grpc, port: 6000, targetPort: grpc, appProtocol: https}
---
# Source: skein/templates/presence.yaml
# The addresses of all pods, because members connect to each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: skein-presence-gossip
  labels: {app.kubernetes.io/name: skein-presence, app.kubernetes.io/part-of: skein}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: skein-presence}
  ports:
    - {name: gossip-tcp, port: 7946, targetPort: gossip-tcp}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
---
# Source: skein/templates/presence.yaml
# For the Ingress of the dashboard. It needs the settings dashboard and dashboard-url.
apiVersion: v1
kind: Service
metadata:
  name: skein-dashboard
  labels: {app.kubernetes.io/name: skein-presence, app.kubernetes.io/part-of: skein}
spec:
  selector: {app.kubernetes.io/name: skein-presence}
  sessionAffinity: ClientIP   # each pod stores its own sessions
  ports:
    - {name: http, port: 80, targetPort: dashboard}
---
# Source: skein/templates/presence.yaml
# Presence instances track online users and balance the connections.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: skein-presence
  labels: {app.kubernetes.io/name: skein-presence, app.kubernetes.io/part-of: skein}
spec:
  replicas: 2
  minReadySeconds: 15   # only one instance stops at a time
  selector: {matchLabels: {app.kubernetes.io/name: skein-presence}}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}   # replace one pod at a time, and start the new one first
  template:
    metadata:
      labels: {app.kubernetes.io/name: skein-presence, app.kubernetes.io/part-of: skein}
    spec:
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: skein-presence
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: skein-presence
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: skein-presence
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
        - name: tls
          secret:
            defaultMode: 288
            items:
            - key: tls.crt
              path: tls.crt
            - key: tls.key
              path: tls.key
            - key: ca.crt
              path: ca.crt
            secretName: skein-presence-tls
        - configMap:
            name: skein-presence-settings
          name: skein-settings
      containers:
        - name: presence
          image: skein-presence:0.16.0
          ports:
            - {name: grpc, containerPort: 6000}
            - {name: admin, containerPort: 6001}
            - {name: dashboard, containerPort: 6002}
            - {name: gossip-tcp, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
          args: [--watch-config]   # a version that cannot reload rejects this flag, instead of ignoring changes
          envFrom:
            - configMapRef: {name: skein-cluster, optional: true}   # its key SKEIN_CLUSTER names the fleet for all services
          env:
            - name: SKEIN_GOSSIP_KEYS
              valueFrom:
                secretKeyRef:
                  key: keys
                  name: skein-gossip
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: SKEIN_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: SKEIN_JOIN
              value: skein-router-gossip:7946,skein-presence-gossip:7946
            - name: SKEIN_GOSSIP
              value: '[$(POD_IP)]:7946'
            - name: SKEIN_GRPC
              value: :6000
            - name: SKEIN_GRPC_ADVERTISE
              value: '[$(POD_IP)]:6000'
            - name: SKEIN_ADMIN
              value: :6001
            - name: SKEIN_KUBERNETES_DELETION_COST
              value: "true"
            - name: SKEIN_TLS_CERT
              value: /etc/skein/tls/tls.crt
            - name: SKEIN_TLS_KEY
              value: /etc/skein/tls/tls.key
            - name: SKEIN_TLS_CA
              value: /etc/skein/tls/ca.crt
            - name: SKEIN_TLS_SERVER_NAME
              value: skein.internal
            - name: SKEIN_CONFIG
              value: /etc/skein/settings/skein.yaml
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - mountPath: /etc/skein/tls
              name: tls
              readOnly: true
            - mountPath: /etc/skein/settings
              name: skein-settings
              readOnly: true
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
            limits:
              memory: 512Mi
            requests:
              cpu: 100m
              memory: 128Mi
