# Makes all services of compose.yaml watch settings/fleet.yaml, so that you can change namespaces
# and other rules without a restart:
#
#   export SKEIN_GOSSIP_KEYS=$(openssl rand -base64 32)   # once; keep it
#   docker compose -f deploy/compose/compose.yaml -f deploy/compose/reload.yaml up --build
#
# SKEIN_SETTINGS names another folder with a fleet.yaml, which the user 65532 must be able to read.
# That file replaces the one in SKEIN_SECRET, and the namespaces of other files. Name this file last.

# A variable would take precedence over the file, and an empty one counts as not set.
x-watch: &watch
  SKEIN_CONFIG: /etc/skein/fleet.yaml
  SKEIN_WATCH_CONFIG: "true"
  SKEIN_NAMESPACES: ""

# The mount of a single file would keep the old one when an editor replaces it.
x-folder: &folder ["${SKEIN_SETTINGS:-./settings}:/etc/skein:ro"]

x-member: &member
  environment:
    <<: *watch
    SKEIN_GOSSIP_KEYS: ${SKEIN_GOSSIP_KEYS:?create a key with openssl rand -base64 32}
  volumes: *folder

services:
  router: *member
  presence: *member
  edge:
    environment: *watch
    volumes: *folder
