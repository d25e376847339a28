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
  # A drain takes up to 28 s: SKEIN_DRAIN_DELAY, SKEIN_DRAIN_SPREAD and drain-wait (5 s). The next
  # edge stops after minReadySeconds, so that only one edge drains at a time.
  minReadySeconds: 40
  selector: {matchLabels: {app.kubernetes.io/name: skein-edge}}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}   # replace one pod at a time, and start the new one first
  template:
    metadata:
      labels: {app.kubernetes.io/name: skein-edge, app.kubernetes.io/part-of: skein}
    spec:
      terminationGracePeriodSeconds: 60
      serviceAccountName: skein-edge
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
          labelSelector: {matchLabels: {app.kubernetes.io/name: skein-edge}}
          matchLabelKeys: [pod-template-hash]   # during an update, pods of the old version do not count
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: skein-edge}}
          matchLabelKeys: [pod-template-hash]   # during an update, pods of the old version do not count
      containers:
        - name: edge
          image: skein-edge:local
          env:
            - {name: SKEIN_LISTEN, value: ":4000"}
            - {name: SKEIN_ADMIN, value: ":4001"}
            - {name: SKEIN_AGENT, value: ":4002"}
            - {name: SKEIN_ROUTERS, value: "skein-router:5000"}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: SKEIN_ADVERTISE, value: "[$(POD_IP)]:4000"}   # for Envoy
            - name: SKEIN_REVISION   # during an update, clients move to edges that do not restart again
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}
            - {name: SKEIN_DRAIN_DELAY, value: 3s}
            - {name: SKEIN_DRAIN_SPREAD, value: 20s}
            # Without a CPU limit, Go would use all cores of the node, and high-cpu would have no effect.
            - name: GOMAXPROCS
              valueFrom: {resourceFieldRef: {resource: requests.cpu}}   # rounded up
            - name: SKEIN_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: SKEIN_TLS_CERT, value: /etc/skein/tls/tls.crt}
            - {name: SKEIN_TLS_KEY, value: /etc/skein/tls/tls.key}
            - {name: SKEIN_TLS_CA, value: /etc/skein/tls/ca.crt}
            # Services connect to pods by IP address, so all certificates contain one common name.
            - {name: SKEIN_TLS_SERVER_NAME, value: skein.internal}
            - {name: SKEIN_LOG_LEVEL, value: "info"}
          ports:
            - {name: clients, containerPort: 4000}
            - {name: admin, containerPort: 4001}
            - {name: agent, containerPort: 4002}
          lifecycle:
            preStop:
              httpGet: {path: /drain, port: admin, httpHeaders: [{name: Skein-Drain, value: "true"}]}   # the drain begins before SIGTERM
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
            secretName: skein-edge-tls
            defaultMode: 0440
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
