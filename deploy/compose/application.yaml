# Connects the backend of a folder of deploy/compose/init to the fleet of compose.yaml. The file
# app.yaml in that folder adds the image, the namespaces and the keys. See docs/compose.md.
#
# This is backend.yaml without the example: it needs neither its image nor its public keys.

x-rules: &rules
  SKEIN_NAMESPACES: "" # if app.yaml has none, edges must fail instead of opening the topics of the demo

services:
  backend:
    restart: unless-stopped
    environment:
      SKEIN_ROUTER: router:5000                   # gRPC with TLS; the HTTP API is at https://router:5002
      SKEIN_TLS_CA: /certs/ca.crt                 # verifies the routers, whose certificates are for skein.internal
      SKEIN_TLS_SERVER_NAME: skein.internal
      SKEIN_API_KEY_FILE: /run/secrets/backend_key
    secrets: [backend_key]
    volumes: ["trust:/certs:ro"]                  # only ca.crt; the volume "certs" has the operator's private key
    depends_on:
      keys: {condition: service_completed_successfully}
    networks: [mesh, outside]                     # "mesh" alone reaches neither the internet nor the host

  router:
    environment:
      <<: *rules
      SKEIN_HTTP: ":5002"
      SKEIN_API_KEYS: |
        - {name: backend, file: /run/secrets/backend_key, scopes: [publish, subscribe, disconnect, inspect]}
    secrets: [fleet, backend_key]

  # The keys above take the place of those in .env, so presence must not accept these either.
  presence:
    env_file: [./env/no-api-keys.env]

  # SKEIN_CONNECT has no default here, because only the owner of the fleet knows whether it has guests.
  edge:
    environment:
      <<: *rules
      # Only you know what the file is. A public key that counted as a secret would let anybody sign tokens.
      SKEIN_TOKEN_KEYS: /run/secrets/token_key
      SKEIN_TOKEN_SECRETS: ${SKEIN_TOKEN_IS_SECRET:+/run/secrets/token_key}
    secrets: [token_key]

  # Compose builds the example only for the command "build chat".
  chat:
    profiles: [example]
    scale: 0

networks:
  outside: {}
