# The rules of skein serve. After a change, run "systemctl reload skein". The variables in
# skein.env take precedence.
#
# All users can read this file. Put secrets into skein.env, or first run:
#
#   chgrp skein /etc/skein/skein.yaml && chmod 0640 /etc/skein/skein.yaml
log_level: info
strict: true # handlers must consent explicitly; releases before 0.6.0 reject this option

# Clients can join only the topics of these namespaces.
# check_origin: ["https://app.example"]
# namespaces:
#   - {topics: "news:*", push: deny, history: {size: 100}}
