# A small fleet for developing a backend, with Jaeger:
#
#   docker compose -f deploy/compose/develop/compose.yaml up --build --detach
#
# It has no keys and no TLS, so all ports are published only on loopback. It needs Docker Compose 2.35
# or later. See docs/develop.md.
#
# Compose names a project after the folder of its file. This file has a folder of its own, so that
# it never replaces the containers of ../compose.yaml.

x-build: &build
  context: ../../..
  dockerfile: deploy/docker/Dockerfile

x-args: &args
  VERSION: develop
  BINARIES: ${SKEIN_BINARIES:-compiled}

x-settings: &settings
  SKEIN_CONFIG: /etc/skein/fleet.yaml
  SKEIN_WATCH_CONFIG: "true"
  SKEIN_INSECURE: "true"
  SKEIN_OTLP_ENDPOINT: http://jaeger:4318
  SKEIN_TRACE_RATIO: ${SKEIN_TRACE_RATIO:-1}
  HANDLER: ${SKEIN_HANDLER:-host.docker.internal:50051}   # fleet.yaml reads it

x-member: &member
  <<: *settings
  SKEIN_FLEET_AUTH: none   # the services have no key to show each other; never copy this line to production
  SKEIN_GOSSIP: ":7946"
  SKEIN_JOIN: router:7946

# The mount of a single file would keep the old one when an editor replaces it. With SELinux,
# "z" lets containers read the folder.
x-folder: &folder ["${SKEIN_SETTINGS:-./settings}:/etc/skein:ro,z"]

x-operator: &operator
  SKEIN_ROUTER: router:5000
  SKEIN_PRESENCE: presence:6000

services:
  router:
    extends: {file: ../options.yaml, service: develop-router}
    image: skein-router:develop
    build:
      <<: *build
      args: {<<: *args, SERVICE: skein-router}
    environment:
      <<: *member
      SKEIN_GRPC: ":5000"
      SKEIN_ADMIN: ":5001"
      SKEIN_HTTP: ":5002"
    volumes: *folder
    ports:
      - 127.0.0.1:${SKEIN_GRPC_PORT:-5000}:5000
      - 127.0.0.1:${SKEIN_HTTP_PORT:-5002}:5002
    # Only routers call handlers. Docker Desktop knows this name by itself, but Linux does not.
    extra_hosts: ["host.docker.internal:host-gateway"]
    depends_on: [jaeger]

  presence:
    extends: {file: ../options.yaml, service: develop-presence}
    image: skein-presence:develop
    build:
      <<: *build
      args: {<<: *args, SERVICE: skein-presence}
    environment:
      <<: *member
      SKEIN_GRPC: ":6000"
      SKEIN_ADMIN: ":6001"
    volumes: *folder
    depends_on: [router]

  edge:
    extends: {file: ../options.yaml, service: develop-edge}
    image: skein-edge:develop
    build:
      <<: *build
      args: {<<: *args, SERVICE: skein-edge}
    environment:
      <<: *settings
      SKEIN_LISTEN: ":4000"
      SKEIN_ADMIN: ":4001"
      SKEIN_ROUTERS: router:5000
      SKEIN_TRACE_CLIENTS: "true"
      SKEIN_DRAIN_DELAY: 0s    # clients have no other edge to move to
      SKEIN_DRAIN_SPREAD: 0s
    volumes: *folder
    ports: ["127.0.0.1:${SKEIN_SOCKET_PORT:-4000}:4000"]
    depends_on: [router]

  # Because it waits for the others, "up --detach" returns when the fleet is ready.
  dashboard:
    image: skein:develop
    build:
      <<: *build
      args: {<<: *args, SERVICE: skein}
    command: [dashboard, --no-login, --no-browser, --insecure, --listen=dashboard:6002]
    healthcheck: {disable: true}
    environment: *operator
    ports: ["127.0.0.1:${SKEIN_DASHBOARD_PORT:-6002}:6002"]
    depends_on:
      router: {condition: service_healthy}
      presence: {condition: service_healthy}
      edge: {condition: service_healthy}

  # The command line: docker compose -f deploy/compose/develop/compose.yaml run --rm skein doctor
  skein:
    image: skein:develop
    profiles: [tools]
    healthcheck: {disable: true}
    environment: *operator

  jaeger:
    image: jaegertracing/jaeger:2.12.0
    command: [--config=/etc/jaeger/config.yaml]
    volumes:
      - ../observability/jaeger.yaml:/etc/jaeger/config.yaml:ro,z
    ports:
      - 127.0.0.1:${SKEIN_JAEGER_PORT:-16686}:16686
      - 127.0.0.1:${SKEIN_OTLP_GRPC_PORT:-4317}:4317
      - 127.0.0.1:${SKEIN_OTLP_HTTP_PORT:-4318}:4318
