# Your own services, beside a Skein fleet. The fleet's rules and API keys are in config/skein.yaml.
#
# Start it with "docker compose up --detach". Change a running fleet with skein/replace, skein/scale and
# skein/deploy, because another "up" could stop all routers or edges at once.
name: my-fleet

include:
  # To keep histories in Valkey, add skein/valkey.yaml. A file of your own in this list can change Skein's services.
  - path: [skein/fleet.yaml]
    project_directory: .
    env_file: [config/fleet.env, secrets/fleet.env]

services:
  backend:
    extends: {file: skein/service.yaml, service: backend}   # the routers' address, their authority, and the networks
    image: skein-go-chat:${SKEIN_TAG:-0.16.0}               # an example; name your own image, or write "build: ."
    volumes:
      - ./secrets/api/backend:/run/secrets/api:ro,z         # its API key
      - ./secrets/tokens:/run/secrets/tokens:ro,z           # sign tokens with the last line of token.keys
      - ./secrets/handler:/run/secrets/handler:ro,z         # verify calls over HTTP with that of handler.secrets
