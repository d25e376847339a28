# A whole fleet on one machine: 3 routers, 3 edges behind HAProxy, 2 presence instances, and the chat
# of examples/go-chat as its backend. It needs Docker with BuildKit, and Docker Compose 2.35 or later.
#
#   docker compose -f deploy/compose/compose.yaml -f deploy/compose/valkey.yaml up --build -d
#
# The demo page is then on http://127.0.0.1:4000, and the dashboard on http://127.0.0.1:6002. With
# "--profile observability" before "up", Jaeger is on http://127.0.0.1:16686.
#
# Beside this file:
#
#   valkey.yaml      add it with -f, and the histories survive crashes
#   options.yaml     is always loaded; with env/, it passes options such as SKEIN_CHECK_ORIGIN from your
#                    shell or .env to the services
#   replace, scale   update and resize a running fleet; another "up" would stop all routers at once
#
# Give every command the same -f options. The keys of this demo are public, so for your own application,
# create a project with "skein init". See docs/compose.md.

include: [../observability/compose.yaml]

x-build: &build
  context: ../..
  dockerfile: deploy/docker/Dockerfile

x-program: &program
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  pids_limit: 256
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

# gRPC uses mutual TLS, with certificates from the service "keys" and its helpers. Services connect to
# containers by IP address, so all certificates contain one common name.
x-tls: &tls
  SKEIN_TLS_CA: /certs/ca.crt
  SKEIN_TLS_SERVER_NAME: skein.internal

# The settings of routers, presence instances and edges. A variable here wins over an env_file that you
# add to a service, so this file names only those that the fleet needs.
#
# The service "chat" decides about room:*.
# Every visitor can read and write in demo:*, where the demo page chats and the edges trace each message,
# and in the topics of "skein verify" and "skein bench". In presence:*, the page lists its visitors by the
# names that they choose.
x-fleet: &fleet
  <<: *tls
  SKEIN_NAMESPACES: |
    - {topics: "room:*", join: handler, push: handler, handler: "dns:///chat:50051", presence: {key: handler}, history: {size: 1000}}
    - {topics: "demo:*", join: open, push: relay, history: {size: 1000}}
    - {topics: "presence:*", join: open, push: deny, presence: {key: params.user_id, meta: ["meta.*", online_at]}}
    - {topics: ["verify:*", "bench:*"], join: open, push: relay}

# Routers and presence instances find each other by gossip.
x-member: &member
  <<: *fleet
  SKEIN_CONFIG: /etc/skein/fleet.yaml
  SKEIN_GOSSIP: ":7946"
  SKEIN_JOIN: router:7946,presence:7946

# The mount of a single file would keep the old one when an editor replaces it. If SKEIN_SECRET still names such a
# file, Compose fails, instead of using the public key.
x-secrets: &secrets
  type: bind
  source: ${SKEIN_SECRETS:-./secrets}
  target: /etc/skein
  read_only: ${SKEIN_SECRET:+replace SKEIN_SECRET by SKEIN_SECRETS, a folder with the file fleet.yaml. }true

# The command line, the dashboard and the outbox reader call the fleet with these.
x-operator: &operator
  <<: *tls
  SKEIN_TLS_CERT: /certs/operator.crt
  SKEIN_TLS_KEY: /certs/operator.key
  SKEIN_ROUTER: router:5000
  SKEIN_PRESENCE: presence:6000

# Each of these jobs creates one certificate in a volume of its own, so that no service can read the private key of
# another. It renews a certificate that has less than four months left, and services use the new one without a
# restart. The jobs run one after the other at each "up", and the first creates the authority of the fleet, whose
# key no other container can read.
x-keys: &keys
  <<: *program
  image: skein:${SKEIN_TAG:-local}
  restart: "no"
  entrypoint: [/skein, keys, certs, --san=skein.internal, --for=365d, --dir=/certs, --authority=/authority]
  healthcheck: {disable: true}
  network_mode: none
  mem_limit: 64m
  x-version: ${needs_compose:+Skein needs Docker Compose 2.35 or later}   # Compose 1 fails here, and prints it

services:
  keys-router:
    <<: *keys
    command: [router]
    volumes: ["authority:/authority", "router-certs:/certs"]

  keys-presence:
    <<: *keys
    command: [presence]
    volumes: ["authority:/authority", "presence-certs:/certs"]
    depends_on:
      keys-router: {condition: service_completed_successfully}

  keys-edge:
    <<: *keys
    command: [edge]
    volumes: ["authority:/authority", "edge-certs:/certs"]
    depends_on:
      keys-presence: {condition: service_completed_successfully}

  # This job comes last, so "docker compose run --rm keys" renews all certificates.
  keys:
    <<: *keys
    build:
      <<: *build
      args: {SERVICE: skein, VERSION: "${SKEIN_TAG:-local}"}
    command: [operator, --trust=/trust]
    volumes: ["authority:/authority", "certs:/certs", "trust:/trust"]
    depends_on:
      keys-edge: {condition: service_completed_successfully}

  # Routers own the topics, keep their histories, and call the backend.
  router:
    <<: *program
    extends: {file: options.yaml, service: router}
    image: skein-router:${SKEIN_ROUTER_TAG:-${SKEIN_TAG:-local}}
    build:
      <<: *build
      args: {SERVICE: skein-router, VERSION: "${SKEIN_ROUTER_TAG:-${SKEIN_TAG:-local}}"}
    scale: ${SKEIN_ROUTER_COUNT:-3}
    environment:
      <<: *member
      SKEIN_GRPC: ":5000"
      SKEIN_ADMIN: ":5001"
      SKEIN_TLS_CERT: /certs/router.crt
      SKEIN_TLS_KEY: /certs/router.key
    volumes: [*secrets, "router-certs:/certs:ro"]
    networks: [mesh]
    depends_on:
      keys: {condition: service_completed_successfully}
    stop_grace_period: 60s
    cpus: 2
    mem_limit: 1g

  # Presence instances know who is online, and balance the clients over the edges.
  presence:
    <<: *program
    extends: {file: options.yaml, service: presence}
    image: skein-presence:${SKEIN_PRESENCE_TAG:-${SKEIN_TAG:-local}}
    build:
      <<: *build
      args: {SERVICE: skein-presence, VERSION: "${SKEIN_PRESENCE_TAG:-${SKEIN_TAG:-local}}"}
    scale: ${SKEIN_PRESENCE_COUNT:-2}
    environment:
      <<: *member
      SKEIN_GRPC: ":6000"
      SKEIN_ADMIN: ":6001"
      SKEIN_TLS_CERT: /certs/presence.crt
      SKEIN_TLS_KEY: /certs/presence.key
    volumes: [*secrets, "presence-certs:/certs:ro"]
    networks: [mesh]
    depends_on:
      keys: {condition: service_completed_successfully}
      router: {condition: service_healthy}   # or the dashboard would begin with a false alarm
    stop_grace_period: 30s
    cpus: 1
    mem_limit: 512m

  # Edges hold the connections of the clients.
  edge:
    <<: *program
    extends: {file: options.yaml, service: edge}
    image: skein-edge:${SKEIN_EDGE_TAG:-${SKEIN_TAG:-local}}
    build:
      <<: *build
      args: {SERVICE: skein-edge, VERSION: "${SKEIN_EDGE_TAG:-${SKEIN_TAG:-local}}"}
    scale: ${SKEIN_EDGE_COUNT:-3}
    environment:
      <<: *fleet
      SKEIN_LISTEN: ":4000"
      SKEIN_ADMIN: ":4001"
      SKEIN_AGENT: ":4002"
      SKEIN_TLS_CERT: /certs/edge.crt
      SKEIN_TLS_KEY: /certs/edge.key
      SKEIN_ROUTERS: router:5000
    volumes: ["edge-certs:/certs:ro"]
    networks: [front, mesh]
    depends_on:
      keys: {condition: service_completed_successfully}
      router: {condition: service_healthy}
    stop_grace_period: 90s    # the defaults of drain_delay, drain_deadline, drain_wait and drain_calls add up to 73 s
    ulimits:
      nofile: ${SKEIN_NOFILE:-1048576}   # a client needs one file descriptor here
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
      DEMO: "true"
    # The image has no HTTP client. This check needs a running container, and a valid configuration.
    healthcheck:
      test: [CMD, haproxy, -c, -q, -f, /usr/local/etc/haproxy/http.cfg]
      interval: 5s
    volumes: ["../haproxy:/usr/local/etc/haproxy:ro"]
    ports:
      - ${SKEIN_PUBLISH:-127.0.0.1:4000}:8080
    networks: [front]
    depends_on:
      edge: {condition: service_healthy}
    sysctls:
      net.ipv4.ip_local_port_range: 1024 65535   # one for each client
    ulimits:
      nofile: ${SKEIN_NOFILE:-1048576}   # a client needs two file descriptors here
    cpus: 1
    mem_limit: 1g

  # The example backend. It decides who may join the topics room:*, and what they may send.
  chat:
    <<: *program
    image: skein-go-chat:${SKEIN_TAG:-local}
    build:
      context: ../..
      dockerfile: examples/go-chat/Dockerfile
    environment:
      OTEL_EXPORTER_OTLP_ENDPOINT: http://collector:4317
      OTEL_TRACES_SAMPLER: parentbased_always_off   # adds spans only to the traces that Skein records
    networks: [mesh]
    cpus: 1
    mem_limit: 256m

  # The web dashboard. It has no login, so it listens only at its address in the network "page",
  # which no other container joins. That address is not loopback, so it needs --insecure.
  dashboard:
    <<: *program
    image: skein:${SKEIN_TAG:-local}
    command: [dashboard, --no-login, --no-browser, --insecure, --listen=dashboard-page:6002]
    healthcheck: {disable: true}
    environment:
      <<: *operator
      # With these, the page warns of the example keys as soon as other machines can reach the fleet.
      SKEIN_PUBLISH: ${SKEIN_PUBLISH:-127.0.0.1:4000}
      SKEIN_PUBLISH_DASHBOARD: ${SKEIN_PUBLISH_DASHBOARD:-127.0.0.1:6002}
      SKEIN_TRUSTED_PROXIES:   # from your shell or .env
    volumes: ["certs:/certs:ro"]
    ports: ["${SKEIN_PUBLISH_DASHBOARD:-127.0.0.1:6002}:6002"]
    networks:
      mesh: {}
      page: {aliases: [dashboard-page]}
    depends_on:
      presence: {condition: service_healthy}
    mem_limit: 256m

  # The command line: docker compose run --rm skein members
  skein:
    <<: *program
    image: skein:${SKEIN_TAG:-local}
    restart: "no"
    profiles: [tools]
    build:
      <<: *build
      args: {SERVICE: skein, VERSION: "${SKEIN_TAG:-local}"}
    healthcheck: {disable: true}
    env_file: [./env/skein.env]
    environment: *operator
    volumes: ["certs:/certs:ro"]
    networks: [front, mesh]
    mem_limit: 256m

  # Publishes the rows of a table in your PostgreSQL database. See docs/outbox.md.
  outbox:
    <<: *program
    extends: {file: options.yaml, service: outbox}
    image: skein:${SKEIN_TAG:-local}
    profiles: [outbox]
    command: [outbox]
    healthcheck:
      test: [CMD, /skein, outbox, healthcheck]
    environment:
      <<: *operator
      SKEIN_ADMIN: ":7001"
    volumes: ["certs:/certs:ro"]
    networks: [mesh, database]
    depends_on:
      router: {condition: service_healthy}
    stop_grace_period: 30s
    mem_limit: 512m

networks:
  front: {}      # for the load balancer, and other published ports
  page: {}       # for the dashboard alone
  database: {}   # from the outbox reader to your PostgreSQL
  # Only containers of this file are in this network, which has no access to others. So the calls to the
  # handler "chat" may be unencrypted. For TLS, it needs a certificate, and routers need SKEIN_HANDLER_TLS_CA.
  mesh:
    internal: true

volumes:
  authority: {}
  router-certs: {}
  presence-certs: {}
  edge-certs: {}
  certs: {} # of the operator: the command line, the dashboard and the outbox reader
  trust: {} # only ca.crt, for backends
