# Two sites whose nodes cannot reach each other. Both use the same Redis-compatible server:
#
#   docker compose -f deploy/compose/sites.yaml up --build
#
# Clients connect to http://127.0.0.1:4100 (site eu) and http://127.0.0.1:4200 (site us). They
# share the rooms and presence lists of the demo page, where every visitor can read and write. See docs/sites.md.

x-program: &program
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  pids_limit: 256
  mem_limit: 512m

# The networks of the sites are internal, so their connections are not encrypted here.
# deploy/compose/compose.yaml shows how to use TLS.
x-site: &site
  SKEIN_INSECURE: "true"
  SKEIN_CLUSTER: ${SKEIN_CLUSTER:-}   # names the fleet, so that processes of other fleets are rejected
  SKEIN_LOG_LEVEL: ${SKEIN_LOG_LEVEL:-info}
  SKEIN_NAMESPACES: |
    - {topics: "room:*", join: open, push: relay, history: {size: 1000}}
    - {topics: "presence:*", join: open, push: deny, presence: {key: params.user_id, meta: ["meta.*", online_at]}}

x-router: &router
  <<: *program
  image: skein-router:${SKEIN_TAG:-local}
  build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: skein-router}}
  depends_on: [redis]

x-presence: &presence
  <<: *program
  image: skein-presence:${SKEIN_TAG:-local}
  build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: skein-presence}}
  depends_on: [redis]

x-edge: &edge
  <<: *program
  image: skein-edge:${SKEIN_TAG:-local}
  build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: skein-edge}}

x-member: &member
  <<: *site
  # This demo has no keys, so every container in the network of a site may join its fleet and call its API.
  SKEIN_FLEET_AUTH: none
  SKEIN_API_KEYS: "[]"
  SKEIN_BRIDGE: redis://redis:6379
  SKEIN_GOSSIP: ":7946"

x-eu: &eu
  <<: *member
  SKEIN_SITE: eu
  SKEIN_JOIN: eu-router:7946

x-us: &us
  <<: *member
  SKEIN_SITE: us
  SKEIN_JOIN: us-router:7946

services:
  redis:
    <<: *program
    image: valkey/valkey:8.1
    command: [valkey-server, --save, "", --protected-mode, "no"]   # only the two internal networks reach it
    user: "999:999"
    networks: [eu, us]

  eu-router:
    <<: *router
    environment: {<<: *eu, SKEIN_GRPC: ":5000", SKEIN_ADMIN: ":5001"}
    networks: [eu]

  eu-presence:
    <<: *presence
    environment: {<<: *eu, SKEIN_GRPC: ":6000", SKEIN_ADMIN: ":6001"}
    networks: [eu]

  eu-edge:
    <<: *edge
    environment: {<<: *site, SKEIN_LISTEN: ":4000", SKEIN_ADMIN: ":4001", SKEIN_ROUTERS: "eu-router:5000", SKEIN_DEMO: "true"}
    ports: ["${SKEIN_PUBLISH_EU:-127.0.0.1:4100}:4000"]
    networks: [eu, front]

  us-router:
    <<: *router
    environment: {<<: *us, SKEIN_GRPC: ":5000", SKEIN_ADMIN: ":5001"}
    networks: [us]

  us-presence:
    <<: *presence
    environment: {<<: *us, SKEIN_GRPC: ":6000", SKEIN_ADMIN: ":6001"}
    networks: [us]

  us-edge:
    <<: *edge
    environment: {<<: *site, SKEIN_LISTEN: ":4000", SKEIN_ADMIN: ":4001", SKEIN_ROUTERS: "us-router:5000", SKEIN_DEMO: "true"}
    ports: ["${SKEIN_PUBLISH_US:-127.0.0.1:4200}:4000"]
    networks: [us, front]

networks:
  eu: {internal: true}
  us: {internal: true}
  front: {}
