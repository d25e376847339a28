# Your application in the fleet. deploy/compose/init copies this file, and lists the copy in .env
# after compose.yaml and application.yaml, so that it overrides their settings. See docs/compose.md.
#
# Compose resolves a relative path from the folder of the first file, which is in the repository of
# Skein. Begin your own paths with ${SKEIN_FOLDER}, the folder that init has created.

x-rules: &rules
  # Your backend decides who may join a room, and what its members may send. Clients can join no other topic.
  # The handler of a web application is a URL, such as http://backend:8000/skein.
  SKEIN_NAMESPACES: |
    - topics: "room:*"
      join: handler
      push: handler
      handler: dns:///backend:50051
      handler_calls: 8 # the requests that your backend serves at once, divided by the number of routers
      presence: {key: handler}
      history: {size: 1000}

services:
  backend:
    # Name your own image here. To try the example instead, run "docker compose build chat" first.
    image: skein-go-chat:${SKEIN_TAG:-local}
    # If Compose should build your image, enable the next line. The .dockerignore of that folder must
    # exclude the keys, and init has seen to that.
    # build: ${SKEIN_FOLDER}/..
    environment:
      SKEIN_HANDLER_SECRET: ${SKEIN_HANDLER_SECRET:-}
      # OTEL_EXPORTER_OTLP_ENDPOINT: http://collector:4317   # with the profile observability; 4318 for HTTP
    secrets: [token_key]   # sign tokens with /run/secrets/token_key

  router:
    environment:
      <<: *rules

  edge:
    environment:
      <<: *rules
      SKEIN_DEMO: "false"

# Without .env, the other files would fall back to their public example keys. These lines make
# Compose fail instead.
x-valkey-password: ${SKEIN_VALKEY_PASSWORD:?run Compose in the folder that deploy/compose/init has created}
secrets:
  fleet:
    file: ${SKEIN_SECRET:?run Compose in the folder that deploy/compose/init has created}
  backend_key:
    file: ${SKEIN_BACKEND_KEY:?run Compose in the folder that deploy/compose/init has created}
  token_key:
    file: ${SKEIN_TOKEN_KEY:?run Compose in the folder that deploy/compose/init has created}
