# Skein for one server, in one container:
#
#   docker compose -f deploy/compose/one-server.yaml up --build --detach
#
# Its settings are in settings/skein.yaml. Clients connect to ws://127.0.0.1:4000/socket, and
#
#   docker compose -f deploy/compose/one-server.yaml exec skein /skein doctor
#
# checks it. It needs Docker with BuildKit. See docs/one-server.md.

services:
  skein:
    image: skein:${SKEIN_TAG:-local}
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
      args: {SERVICE: skein, VERSION: "${SKEIN_TAG:-local}"}
    command: [serve]
    environment:
      SKEIN_CONFIG: /settings/skein.yaml
      SKEIN_WATCH_CONFIG: "true"
      SKEIN_LISTEN: ":4000"
      SKEIN_HANDLER_SECRET: ${SKEIN_HANDLER_SECRET:-}
      SKEIN_DATABASE: ${SKEIN_DATABASE:-}
    # A mounted file would keep its old content when an editor replaces it, so this is a folder.
    # User 65532 must be able to read it.
    volumes: ["${SKEIN_SETTINGS:-./settings}:/settings:ro"]
    ports:
      - "${SKEIN_PUBLISH:-127.0.0.1:4000}:4000"
      - "${SKEIN_PUBLISH_HTTP:-127.0.0.1:5002}:5002"
      - "${SKEIN_PUBLISH_DASHBOARD:-127.0.0.1:6002}:6002"
    healthcheck:
      test: [CMD, /skein, serve, healthcheck]
      interval: 5s
      timeout: 25s
      start_period: 10s
    stop_grace_period: 60s # for a drain
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    pids_limit: 256
    mem_limit: ${SKEIN_MEMORY:-1g}
    ulimits:
      nofile: ${SKEIN_NOFILE:-1048576}
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: "3"}
