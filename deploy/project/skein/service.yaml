# What each of your services needs to call the fleet. "skein init --update" rewrites this file.

services:
  backend:
    restart: unless-stopped
    environment:
      SKEIN_ROUTER: router:5000                   # gRPC with TLS; the HTTP API is at https://router:5002
      SKEIN_TLS_CA: /certs/ca.crt
      SKEIN_TLS_SERVER_NAME: skein.internal
      SKEIN_API_KEY_FILE: /run/secrets/api/key    # each service mounts its own folder of secrets/api there
    volumes: ["trust:/certs:ro"]
    depends_on:
      keys: {condition: service_completed_successfully}
    networks: [mesh, outside]                     # "mesh" alone reaches neither the internet nor the host
