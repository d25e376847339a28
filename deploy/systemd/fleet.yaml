# Options of skein-edge, skein-router and skein-presence; each ignores those of the others. Use
# the same file on all machines. After a change, run "skein config reload" for the whole fleet,
# or "systemctl reload" for one service. The variables in the .env files take precedence.
#
# All users can read this file. Before you add a secret, run:
#
#   chgrp skein /etc/skein/fleet.yaml && chmod 0640 /etc/skein/fleet.yaml
log_level: info

# Without TLS, a fleet with api_keys or insecure also needs these lines. The group skein must be able to
# read the file, which "skein keys gossip" creates. To add them to a running fleet, see docs/security.md.
# fleet_auth: required
# gossip_key_file: /etc/skein/gossip.key

# An edge does not start without namespaces. Everybody could read this example, and only backends publish.
# check_origin: ["https://app.example"]
# namespaces:
#   - {topics: "news:*", join: open, push: deny, history: {size: 100}}
