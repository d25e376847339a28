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
      terminationGracePeriodSeconds: 60
      serviceAccountName: skein-presence
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532   # reads the certificates
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: skein-presence}}
          matchLabelKeys: [pod-template-hash]   # during an update, pods of the old version do not count
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: skein-presence}}
          matchLabelKeys: [pod-template-hash]   # during an update, pods of the old version do not count
      containers:
        - name: presence
          image: skein-presence:local
          env:
            - {name: SKEIN_JOIN, value: "skein-router-gossip:7946,skein-presence-gossip:7946"}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: SKEIN_GOSSIP, value: "[$(POD_IP)]:7946"}   # IPv6 addresses need the brackets
            - name: SKEIN_GOSSIP_KEYS
              valueFrom: {secretKeyRef: {name: skein-gossip, key: keys}}
            - {name: SKEIN_GRPC, value: ":6000"}
            - {name: SKEIN_GRPC_ADVERTISE, value: "[$(POD_IP)]:6000"}
            - {name: SKEIN_ADMIN, value: ":6001"}
            # When you scale edges down, Kubernetes removes those with the fewest connections.
            - {name: SKEIN_KUBERNETES_DELETION_COST, value: "true"}
            - name: SKEIN_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: SKEIN_TLS_CERT, value: /etc/skein/tls/tls.crt}
            - {name: SKEIN_TLS_KEY, value: /etc/skein/tls/tls.key}
            - {name: SKEIN_TLS_CA, value: /etc/skein/tls/ca.crt}
            # Services connect to pods by IP address, so all certificates contain one common name.
            - {name: SKEIN_TLS_SERVER_NAME, value: skein.internal}
            - {name: SKEIN_LOG_LEVEL, value: "info"}
          ports:
            - {name: grpc, containerPort: 6000}
            - {name: admin, containerPort: 6001}
            - {name: dashboard, containerPort: 6002}
            - {name: gossip-tcp, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tls, mountPath: /etc/skein/tls, readOnly: true}
      volumes:
        # The keys have the names that cert-manager uses. Skein reads the files again when
        # Kubernetes updates them.
        - name: tls
          secret:
            secretName: skein-presence-tls
            defaultMode: 0440
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
