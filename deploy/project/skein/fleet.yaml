# The services of Skein. "skein init --update" rewrites this folder, so make your changes in a file of your own,
# and list it in ../compose.yaml. Paths begin at the folder of that file.
#
# Every mount is a folder, because the mount of a single file keeps the old one when an editor replaces it.
# Each service gets only the secrets that it needs.

include: [skein/observability/compose.yaml]

x-program: &program
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  pids_limit: 256
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

# gRPC uses mutual TLS. Services connect to containers by IP address, so all certificates contain one common name.
x-tls: &tls
  SKEIN_TLS_CA: /certs/ca.crt
  SKEIN_TLS_SERVER_NAME: skein.internal

# With #optional, services record no traces until the name of the collector exists. Prometheus scrapes the metrics.
x-telemetry: &telemetry
  OTEL_EXPORTER_OTLP_ENDPOINT: ${OTEL_EXPORTER_OTLP_ENDPOINT:-http://collector:4317#optional}
  OTEL_METRICS_EXPORTER: ${OTEL_METRICS_EXPORTER:-none}

x-settings: &settings
  <<: [*tls, *telemetry]
  SKEIN_CONFIG: config/skein.yaml
  SKEIN_WATCH_CONFIG: "true"

x-member: &member
  <<: *settings
  SKEIN_GOSSIP: ":7946"
  SKEIN_GOSSIP_KEY_FILE: secrets/gossip/gossip.keys
  SKEIN_JOIN: router:7946,presence:7946

x-operator: &operator
  <<: *tls
  SKEIN_TLS_CERT: /certs/operator.crt
  SKEIN_TLS_KEY: /certs/operator.key
  SKEIN_ROUTER: router:5000
  SKEIN_PRESENCE: presence:6000

x-tool: &tool
  <<: *program
  image: skein:${SKEIN_TAG:-0.16.0}
  healthcheck: {disable: true}
  mem_limit: 256m

# Each of these jobs creates or renews one certificate, in a volume that only its owner mounts.
x-keys: &keys
  <<: *tool
  restart: "no"
  entrypoint: [/skein, keys, certs, --san=skein.internal, --for=365d, --dir=/certs, --authority=/authority]
  network_mode: none

# Without it, valkey.yaml would use its public example.
x-valkey-password: ${SKEIN_VALKEY_PASSWORD:?restore secrets/fleet.env, or delete it and run "skein init ."}

services:
  keys-router:
    <<: *keys
    command: [router]
    volumes: ["authority:/authority", "router-certs:/certs"]

  keys-presence:
    <<: *keys
    command: [presence]
    volumes: ["authority:/authority", "presence-certs:/certs"]
    depends_on: {keys-router: {condition: service_completed_successfully}}

  keys-edge:
    <<: *keys
    command: [edge]
    volumes: ["authority:/authority", "edge-certs:/certs"]
    depends_on: {keys-presence: {condition: service_completed_successfully}}

  # This job comes last, so "docker compose run --rm keys" renews all certificates.
  keys:
    <<: *keys
    command: [operator, --trust=/trust]
    volumes: ["authority:/authority", "certs:/certs", "trust:/trust"]
    depends_on: {keys-edge: {condition: service_completed_successfully}}

  # Routers own the topics, keep their histories, and call your backend.
  router:
    <<: *program
    image: skein-router:${SKEIN_ROUTER_TAG:-${SKEIN_TAG:-0.16.0}}
    scale: ${SKEIN_ROUTER_COUNT:-3}
    working_dir: /project
    environment:
      <<: *member
      SKEIN_GRPC: ":5000"
      SKEIN_ADMIN: ":5001"
      SKEIN_HTTP: ":5002"
      SKEIN_TLS_CERT: /certs/router.crt
      SKEIN_TLS_KEY: /certs/router.key
    volumes:
      - ./config:/project/config:ro,z
      - ./secrets/api:/project/secrets/api:ro,z
      - ./secrets/gossip:/project/secrets/gossip:ro,z
      - ./secrets/handler:/project/secrets/handler:ro,z
      - router-certs:/certs:ro
    networks: [mesh]
    depends_on: {keys: {condition: service_completed_successfully}}
    stop_grace_period: 60s
    cpus: 2
    mem_limit: 1g

  # Presence instances know who is online, and balance the clients over the edges.
  presence:
    <<: *program
    image: skein-presence:${SKEIN_PRESENCE_TAG:-${SKEIN_TAG:-0.16.0}}
    scale: ${SKEIN_PRESENCE_COUNT:-2}
    working_dir: /project
    environment:
      <<: *member
      SKEIN_GRPC: ":6000"
      SKEIN_ADMIN: ":6001"
      SKEIN_TLS_CERT: /certs/presence.crt
      SKEIN_TLS_KEY: /certs/presence.key
    volumes:
      - ./config:/project/config:ro,z
      - ./secrets/api:/project/secrets/api:ro,z
      - ./secrets/gossip:/project/secrets/gossip:ro,z
      - presence-certs:/certs:ro
    networks: [mesh]
    depends_on: {router: {condition: service_healthy}}   # or the dashboard would begin with a false alarm
    stop_grace_period: 30s
    cpus: 1
    mem_limit: 512m

  # Edges hold the connections of the clients.
  edge:
    <<: *program
    image: skein-edge:${SKEIN_EDGE_TAG:-${SKEIN_TAG:-0.16.0}}
    scale: ${SKEIN_EDGE_COUNT:-3}
    working_dir: /project
    environment:
      <<: *settings
      SKEIN_GROUP: ${SKEIN_GROUP:-}
      SKEIN_LISTEN: ":4000"
      SKEIN_ADMIN: ":4001"
      SKEIN_AGENT: ":4002"
      SKEIN_TLS_CERT: /certs/edge.crt
      SKEIN_TLS_KEY: /certs/edge.key
      SKEIN_ROUTERS: router:5000
    volumes:
      - ./config:/project/config:ro,z
      - ./secrets/tokens:/project/secrets/tokens:ro,z
      - edge-certs:/certs:ro
    networks: [front, mesh]
    depends_on: {router: {condition: service_healthy}}
    stop_grace_period: 90s   # the defaults of drain_delay, drain_deadline, drain_wait and drain_calls add up to 73 s
    cpus: 2
    mem_limit: 2g

  # HAProxy spreads the clients over the edges, by the weights that the edges report.
  balancer:
    <<: *program
    image: haproxy:3.2
    command: [haproxy, -W, -db, -f, /usr/local/etc/haproxy/http.cfg]
    environment:
      EDGES: edge
      TRUSTED_PROXIES: ${SKEIN_TRUSTED_PROXIES:-}
      TRUSTED_HOPS: ${SKEIN_TRUSTED_HOPS:-1}
      MAXCONN: ${SKEIN_MAX_CLIENTS:-auto}
    healthcheck:   # the image has no HTTP client
      test: [CMD, haproxy, -c, -q, -f, /usr/local/etc/haproxy/http.cfg]
      interval: 5s
    volumes: ["./skein/haproxy:/usr/local/etc/haproxy:ro,z"]
    ports: ["${SKEIN_PUBLISH:-127.0.0.1:4000}:8080"]
    networks: [front]
    depends_on: {edge: {condition: service_healthy}}
    sysctls: {net.ipv4.ip_local_port_range: 1024 65535}   # one for each client
    cpus: 1
    mem_limit: 1g

  # The dashboard has no login, so it listens only in the network "page", which no other container joins.
  dashboard:
    <<: *tool
    command: [dashboard, --no-login, --no-browser, --insecure, --listen=dashboard-page:6002]
    environment: *operator
    volumes: ["certs:/certs:ro"]
    ports: ["${SKEIN_PUBLISH_DASHBOARD:-127.0.0.1:6002}:6002"]
    networks: {mesh: {}, page: {aliases: [dashboard-page]}}
    depends_on: {presence: {condition: service_healthy}}

  # The command line: docker compose run --rm skein members
  skein:
    <<: *tool
    restart: "no"
    profiles: [tools]
    environment:
      <<: *operator
      SKEIN_EDGE: balancer:8080   # for "skein verify", like the next two
      SKEIN_TOKEN_FILE: /run/secrets/verify/token
      SKEIN_TOPIC_PREFIX: "skein-verify:fleet:"
    volumes: ["certs:/certs:ro", "./secrets/verify:/run/secrets/verify:ro,z"]
    networks: [front, mesh]

  # Publishes the rows of a table in your PostgreSQL database.
  outbox:
    <<: *tool
    profiles: [outbox]
    command: [outbox]
    healthcheck: {test: [CMD, /skein, outbox, healthcheck]}
    environment:
      <<: [*operator, *telemetry]
      SKEIN_ADMIN: ":7001"
      SKEIN_DATABASE: ${SKEIN_DATABASE:-}
      SKEIN_NOTIFY_DATABASE: ${SKEIN_NOTIFY_DATABASE:-}
      SKEIN_POLL: ${SKEIN_POLL:-}
      SKEIN_FAILURE_TIMEOUT: ${SKEIN_FAILURE_TIMEOUT:-}
    volumes: ["certs:/certs:ro"]
    networks: [mesh, database]
    depends_on: {router: {condition: service_healthy}}
    stop_grace_period: 30s
    mem_limit: 512m

networks:
  front: {}                # for the load balancer, and other published ports
  page: {}                 # for the dashboard alone
  database: {}             # from the outbox reader to your PostgreSQL
  outside: {}              # from your services to the internet
  mesh: {internal: true}   # it reaches no other network, so the calls of your handlers may be unencrypted

volumes:
  authority: {}
  router-certs: {}
  presence-certs: {}
  edge-certs: {}
  certs: {}   # of the operator: the command line, the dashboard and the outbox reader
  trust: {}   # only ca.crt, for your services
