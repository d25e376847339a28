# Makes the fleet small, sends every trace to Jaeger, and connects it to a backend on your machine:
#
#   export COMPOSE_FILE=compose.yaml:skein/laptop.yaml
#
# "skein init --update" rewrites this file.

x-small: &small
  scale: 1
  environment: &settings
    SKEIN_TRACE_RATIO: "1"
    OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4317   # that of your shell is for your backend
    HANDLER: ${HANDLER:-}   # config/skein.yaml reads it

services:
  keys-router:
    command: [router, "--san=localhost,127.0.0.1"]

  router:
    <<: *small
    ports: ["127.0.0.1:${SKEIN_GRPC_PORT:-5000}:5000", "127.0.0.1:${SKEIN_HTTP_PORT:-5002}:5002"]
    extra_hosts: ["host.docker.internal:host-gateway"]   # Docker Desktop knows this name, but Linux does not

  presence: *small

  edge:
    <<: *small
    environment:
      <<: *settings
      SKEIN_TRACE_CLIENTS: "true"
      SKEIN_DRAIN_DELAY: 0s   # clients have no other edge to move to
      SKEIN_DRAIN_SPREAD: 0s

  jaeger:
    profiles: !reset []
    ports: ["127.0.0.1:4317:4317", "127.0.0.1:4318:4318"]
    networks:
      mesh: {aliases: [collector]}

networks:
  mesh: {internal: false}
