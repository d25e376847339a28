# Keeps the histories of a fleet in Valkey, so that they survive crashes of routers. A project of "skein init" lists
# this file in its compose.yaml, and has a password of its own. The demo adds it with -f, and its password is public.
#
# To add this file to a running fleet, use the script replace. See docs/redis.md.

services:
  valkey:
    image: valkey/valkey:8.1
    command:
      - valkey-server
      - --requirepass
      - ${SKEIN_VALKEY_PASSWORD:-skein-example-password-not-secret}
      - --dir
      - /data
      - --appendonly          # histories then survive a restart of this container
      - "yes"
      - --maxmemory           # half of mem_limit, because rewriting the file needs a copy
      - 1gb
      - --maxmemory-policy
      - noeviction
    user: "999:999"
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    pids_limit: 256
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: "3"}
    volumes: ["histories:/data"]
    networks: [mesh]
    mem_limit: 2g

  router:
    environment:
      SKEIN_HISTORY_STORE: redis://:${SKEIN_VALKEY_PASSWORD:-skein-example-password-not-secret}@valkey:6379/0
    depends_on:
      valkey: {condition: service_started}

volumes:
  histories: {}
