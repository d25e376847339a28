# Source: skein/templates/edge.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: skein-edge
  labels: {app.kubernetes.io/name: skein-edge, app.kubernetes.io/part-of: skein}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: skein-edge}}
---
# Source: skein/templates/edge.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: skein-edge
  labels: {app.kubernetes.io/name: skein-edge, app.kubernetes.io/part-of: skein}
---
# Source: skein/templates/edge.yaml
# The options that the pods reload without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein-edge-settings
  labels: {app.kubernetes.io/name: skein-edge, app.kubernetes.io/part-of: skein}
data:
  skein.yaml: |
    log_level: info
    watch_config: true
    ...
---
# Source: skein/templates/edge.yaml
# For clients, behind an Ingress, a Gateway or a load balancer.
apiVersion: v1
kind: Service
metadata:
  name: skein-edge
  labels: {app.kubernetes.io/name: skein-edge, app.kubernetes.io/part-of: skein}
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: skein-edge}
  ports:
    - {name: clients, port: 80, targetPort: clients}
---
# Source: skein/templates/edge.yaml
# The addresses of all ready edges, for HAProxy's server-template.
apiVersion: v1
kind: Service
metadata:
  name: skein-edges
  labels: {app.kubernetes.io/name: skein-edge, app.kubernetes.io/part-of: skein}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: skein-edge}
  ports:
    - {name: clients, port: 4000, targetPort: clients}
---
# Source: skein/templates/edge.yaml
# Edges serve client connections.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: skein-edge
  labels: {app.kubernetes.io/name: skein-edge, app.kubernetes.io/part-of: skein}
spec:
  replicas: 3
  # The next edge stops after minReadySeconds, so that only one edge closes its sockets at a
  # time, even if slow handlers extend its drain.
  minReadySeconds: 45
  selector: {matchLabels: {app.kubernetes.io/name: skein-edge}}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}   # replace one pod at a time, and start the new one first
  template:
    metadata:
      labels: {app.kubernetes.io/name: skein-edge, app.kubernetes.io/part-of: skein}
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
      serviceAccountName: skein-edge
      terminationGracePeriodSeconds: 85
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: skein-edge
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: skein-edge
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
            secretName: skein-edge-tls
        - configMap:
            name: skein-edge-settings
          name: skein-settings
      containers:
        - name: edge
          image: skein-edge:0.16.0
          ports:
            - {name: clients, containerPort: 4000}
            - {name: admin, containerPort: 4001}
            - {name: agent, containerPort: 4002}
          args: [--watch-config]   # a version that cannot reload rejects this flag, instead of ignoring changes
          envFrom:
            - configMapRef: {name: skein-cluster, optional: true}   # its key SKEIN_CLUSTER names the fleet for all services
          env:
            - name: SKEIN_REVISION
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['pod-template-hash']
            - name: GOMAXPROCS
              valueFrom:
                resourceFieldRef:
                  resource: requests.cpu
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: SKEIN_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: SKEIN_LISTEN
              value: :4000
            - name: SKEIN_ADMIN
              value: :4001
            - name: SKEIN_AGENT
              value: :4002
            - name: SKEIN_ROUTERS
              value: skein-router:5000
            - name: SKEIN_ADVERTISE
              value: '[$(POD_IP)]:4000'
            - name: SKEIN_DRAIN_DELAY
              value: 3s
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
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
