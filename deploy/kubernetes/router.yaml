# Source: skein/templates/router.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: skein-router
  labels: {app.kubernetes.io/name: skein-router, app.kubernetes.io/part-of: skein}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: skein-router}}
---
# Source: skein/templates/router.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: skein-router
  labels: {app.kubernetes.io/name: skein-router, app.kubernetes.io/part-of: skein}
---
# Source: skein/templates/router.yaml
# For edges and backends.
apiVersion: v1
kind: Service
metadata:
  name: skein-router
  labels: {app.kubernetes.io/name: skein-router, app.kubernetes.io/part-of: skein}
spec:
  selector: {app.kubernetes.io/name: skein-router}
  ports:
    - {name: grpc, port: 5000, targetPort: grpc, appProtocol: https}
---
# Source: skein/templates/router.yaml
# The addresses of all pods, because members connect to each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: skein-router-gossip
  labels: {app.kubernetes.io/name: skein-router, app.kubernetes.io/part-of: skein}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: skein-router}
  ports:
    - {name: gossip-tcp, port: 7946, targetPort: gossip-tcp}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
---
# Source: skein/templates/router.yaml
# Routers deliver messages between edges.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: skein-router
  labels: {app.kubernetes.io/name: skein-router, app.kubernetes.io/part-of: skein}
spec:
  replicas: 3
  minReadySeconds: 15   # a router needs up to 10 s to hand over its topics, so only one stops at a time
  selector: {matchLabels: {app.kubernetes.io/name: skein-router}}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}   # replace one pod at a time, and start the new one first
  template:
    metadata:
      labels: {app.kubernetes.io/name: skein-router, app.kubernetes.io/part-of: skein}
    spec:
      terminationGracePeriodSeconds: 60
      serviceAccountName: skein-router
      automountServiceAccountToken: false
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
          labelSelector: {matchLabels: {app.kubernetes.io/name: skein-router}}
          matchLabelKeys: [pod-template-hash]   # during an update, pods of the old version do not count
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: skein-router}}
          matchLabelKeys: [pod-template-hash]   # during an update, pods of the old version do not count
      containers:
        - name: router
          image: skein-router:local
          env:
            - {name: SKEIN_JOIN, value: "skein-router-gossip:7946,skein-presence-gossip:7946"}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: SKEIN_GOSSIP, value: "[$(POD_IP)]:7946"}   # IPv6 addresses need the brackets
            - name: SKEIN_GOSSIP_KEYS
              valueFrom: {secretKeyRef: {name: skein-gossip, key: keys}}
            - {name: SKEIN_GRPC, value: ":5000"}
            - {name: SKEIN_GRPC_ADVERTISE, value: "[$(POD_IP)]:5000"}
            - {name: SKEIN_ADMIN, value: ":5001"}
            - name: SKEIN_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: SKEIN_TLS_CERT, value: /etc/skein/tls/tls.crt}
            - {name: SKEIN_TLS_KEY, value: /etc/skein/tls/tls.key}
            - {name: SKEIN_TLS_CA, value: /etc/skein/tls/ca.crt}
            # Services connect to pods by IP address, so all certificates contain one common name.
            - {name: SKEIN_TLS_SERVER_NAME, value: skein.internal}
            - {name: SKEIN_LOG_LEVEL, value: "info"}
          ports:
            - {name: grpc, containerPort: 5000}
            - {name: admin, containerPort: 5001}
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
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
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
            secretName: skein-router-tls
            defaultMode: 0440
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
