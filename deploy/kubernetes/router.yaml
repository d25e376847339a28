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
# The options that the pods reload without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein-router-settings
  labels: {app.kubernetes.io/name: skein-router, app.kubernetes.io/part-of: skein}
data:
  skein.yaml: |
    log_level: info
    watch_config: true
    ...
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
    - {name: api, port: 5002, targetPort: api}   # it needs the setting http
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
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: skein-router
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: skein-router
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: skein-router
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
            secretName: skein-router-tls
        - configMap:
            name: skein-router-settings
          name: skein-settings
      containers:
        - name: router
          image: skein-router:0.16.0
          ports:
            - {name: grpc, containerPort: 5000}
            - {name: admin, containerPort: 5001}
            - {name: api, containerPort: 5002}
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
              value: :5000
            - name: SKEIN_GRPC_ADVERTISE
              value: '[$(POD_IP)]:5000'
            - name: SKEIN_ADMIN
              value: :5001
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
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
