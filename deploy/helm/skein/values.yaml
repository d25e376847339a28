# The images are PREFIXskein-edge:TAG, PREFIXskein-router:TAG and PREFIXskein-presence:TAG.
image:
  prefix: ""            # registry and path, with a slash at the end: registry.example/
  tag: ""               # default: appVersion of the chart. A service can have its own, as in router.image.tag

# Where the certificates for gRPC between services come from:
#   secrets        Secrets that you create: skein-router-tls, skein-presence-tls, skein-edge-tls
#   cert-manager   cert-manager (https://cert-manager.io) creates and renews them
#   insecure       no TLS. Use it only in a network that nobody else can read, or that is
#                  encrypted below the pods. The settings must state fleet_auth and api_keys
tls: secrets

# How services find each other: dns, or kubernetes, if your DNS lists new pods late.
discovery: dns

# Options of all services, with the names of docs/configuration.md. Options of one service
# have precedence. {secretKeyRef: {name: NAME, key: KEY}} reads a value from a Secret, and ""
# selects the default of the program. Kubernetes replaces $(VARIABLE), and $$ with $.
# ../application.yaml is an example. Give each fleet its own name, such as {cluster: production};
# edges also receive a name that only the routers have.
settings:
  log-level: info
  # The chart does not render until edges have namespaces (docs/rules.md). Everybody could read this
  # example, and only backends publish.
  # namespaces: [{topics: "news:*", join: open, push: deny}]

# Pods reload the options that docs/configuration.md marks, from a ConfigMap. All other options
# are variables, whose change replaces the pods.
reload:
  enabled: true         # false makes all options variables; images that lack --watch-config need it
  check: true           # before each upgrade, Jobs check the new settings, and fail it if they are invalid

# Edges serve client connections.
edge:
  image: {tag: ""}      # default: image.tag
  replicas: 3           # not used with autoscaling
  drainDelay: 3         # seconds that load balancers need to notice that an edge stops; 45 for those of clouds
  drainSpread: null     # seconds over which an edge closes its connections; null is as fast as your handlers allow, within 45
  settings: {}          # options, such as {max-connections: 20000}
  env: []               # variables for the container; they have precedence over settings
  secrets: []           # names of Secrets, whose keys become the files /etc/skein/secrets/NAME/KEY
  volumes: []           # other volumes of the pod
  volumeMounts: []      # and their mounts
  resources:            # an edge uses as many cores as it requests, rounded up, unless it has a CPU limit
    requests: {cpu: 500m, memory: 512Mi}
    limits: {memory: 2Gi}
  pod: {}               # adds or replaces fields of the pod: nodeSelector, tolerations, priorityClassName, imagePullSecrets
  service: {type: ClusterIP, annotations: {}}

# Blue-green deployment of the edges (docs/blue-green.md). The edges above are blue, and an entry
# for green starts a second Deployment. Both groups take their values from edge, apart from these:
#   green:
#     enabled: true       # false removes the group
#     image: {tag: next}
#     replicas: 3         # with autoscaling, it applies only while both groups run
#     minReplicas: 3      # with autoscaling, the minimum while both run; use it if a tool only renders the chart
#     settings: {}        # in addition to edge.settings
edgeGroups: {}

# Routers deliver messages between edges.
router:
  image: {tag: ""}      # default: image.tag
  replicas: 3
  settings: {}          # {http: ":5002"} enables the HTTP API, which needs api_keys
  env: []
  secrets: []
  volumes: []
  volumeMounts: []
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}
  pod: {}

# Presence instances track online users and balance the connections.
presence:
  image: {tag: ""}      # default: image.tag
  replicas: 2
  settings: {}
  env: []
  secrets: []
  volumes: []
  volumeMounts: []
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  pod: {}

# Publishes the rows of a PostgreSQL table (docs/outbox.md), with the image PREFIXskein:TAG. It reads
# the URL from the key "database" of the Secret skein-outbox. With tls: secrets, it needs skein-outbox-tls.
outbox:
  enabled: false
  image: {tag: ""}      # default: image.tag
  replicas: 2
  settings: {}          # options of skein outbox, such as {poll: 100ms}
  env: []
  secrets: []
  volumes: []
  volumeMounts: []
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 512Mi}
  pod: {}

# Changes the number of edges by their connections and their CPU usage. The higher result applies.
autoscaling:
  enabled: false
  minReplicas: 3
  maxReplicas: 20
  connections: 20000    # target for each edge. It requires the Prometheus Adapter; 0 uses only the CPU
  cpu: 60               # target in percent of the requested CPU

# HAProxy in front of the edges. It follows their weights and drains.
haproxy:
  enabled: false
  replicas: 2
  image: haproxy:3.2
  maxClients: 20000     # of each instance
  trustedProxies: []    # networks of proxies in front, whose X-Forwarded-For and X-Forwarded-Proto count
  trustedHops: 1        # position of the client in their X-Forwarded-For, from the end
  clusterDomain: cluster.local
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}
  pod: {}
  service: {type: ClusterIP, annotations: {}}

# A route of the Gateway API for clients. It leads to HAProxy if that is enabled, and otherwise to the edges.
httpRoute:
  enabled: false
  parentRefs: []        # your Gateway, such as [{name: public, namespace: gateways, sectionName: https}]
  hostnames: []         # default: all that the Gateway's listener accepts
  paths: [/]            # prefixes; [/socket] lets your app have the rest of the host
  requestTimeout: 0s    # 0s is no limit, which streams need; "" omits the field for a Gateway that rejects it
  appProtocol: ""       # of the route's Service; kgateway needs kubernetes.io/ws to allow WebSockets
  annotations: {}

# The same as an Ingress.
ingress:
  enabled: false
  className: ""         # default: the cluster's default class
  hostnames: []         # default: all
  paths: [/]
  tlsSecret: ""         # the Secret with the certificate of these hosts
  annotations: {}       # in addition to timeouts of an hour for ingress-nginx

# Metrics and alerts for the Prometheus Operator, and a dashboard for the sidecar of Grafana.
monitoring:
  enabled: false
  labels: {}            # labels by which your Prometheus selects PodMonitors and rules, such as {release: prometheus}
