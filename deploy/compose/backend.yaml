# Adds your own backend to the fleet of compose.yaml:
#
#   export SKEIN_CONNECT=open
#   docker compose -f deploy/compose/compose.yaml -f deploy/compose/backend.yaml up --build
#
# These commands run the example backend with public example keys, and admit guests. For your own
# application, run deploy/compose/init: it creates keys, and a file for your image and your namespaces.
#
# The backend decides about topics room:* (the gRPC service ChannelHandler), and calls the routers
# with an API key.
# docs/backends.md describes both. A web application uses HTTP instead: its handler is a URL
# such as http://backend:8000/skein, and it calls https://router:5002.

x-namespaces: &namespaces
  SKEIN_NAMESPACES: |
    - {topics: "room:*", join: handler, push: handler, handler: "dns:///backend:50051", handler_calls: 8, presence: {key: handler}, history: {size: 1000}}
    - {topics: "demo:*", join: open, push: relay, history: {size: 1000}}
    - {topics: "presence:*", join: open, push: deny, presence: {key: params.user_id, meta: ["meta.*", online_at]}}
    - {topics: ["verify:*", "bench:*"], join: open, push: relay}

services:
  backend:
    # The service "chat" builds this image. With a "build" here, Compose would also build the
    # example under the name of your image.
    image: skein-go-chat:${SKEIN_TAG:-local}
    restart: unless-stopped
    environment:
      CHAT_LISTEN: ":50051"                       # where this example serves ChannelHandler
      SKEIN_ROUTER: router:5000                   # gRPC with TLS; the name resolves to all routers
      SKEIN_TLS_CA: /certs/ca.crt                 # verifies the routers, whose certificates are for skein.internal
      SKEIN_TLS_SERVER_NAME: skein.internal
      SKEIN_API_KEY_FILE: /run/secrets/backend_key
    secrets: [backend_key]
    volumes: ["trust:/certs:ro"]                  # only ca.crt; the volume "certs" has the operator's private key
    depends_on:
      keys: {condition: service_completed_successfully}
      chat: {condition: service_started}          # so that its image is built first
    networks: [mesh, outside]                     # "mesh" alone reaches neither the internet nor the host

  # Routers accept the API key, and call your backend instead of the example.
  router:
    environment:
      <<: *namespaces
      SKEIN_HTTP: ":5002"
      SKEIN_API_KEYS: |
        - {name: backend, file: /run/secrets/backend_key, scopes: [publish, subscribe, disconnect, inspect]}
    secrets: [fleet, backend_key]

  # The keys above take the place of those in .env, so presence must not accept these either.
  presence:
    env_file: [./env/no-api-keys.env]

  # Edges verify the tokens of your clients, and do not start until you set SKEIN_CONNECT: with token,
  # every client needs one, and open admits guests.
  edge:
    environment:
      <<: *namespaces
      # Only you know what the file is. A public key that counted as a secret would let anybody sign tokens.
      SKEIN_TOKEN_KEYS: /run/secrets/token_key
      SKEIN_TOKEN_SECRETS: ${SKEIN_TOKEN_IS_SECRET:+/run/secrets/token_key}
    secrets: [token_key]

  chat:
    scale: 0

networks:
  outside: {}

# Both example keys are public. The variables need absolute paths, because Compose resolves a
# relative one from the folder of compose.yaml, where ./secrets has the examples.
secrets:
  backend_key:
    file: ${SKEIN_BACKEND_KEY:-./secrets/backend.key}
  token_key:
    file: ${SKEIN_TOKEN_KEY:-./secrets/token.jwk} # the secret of token.key
