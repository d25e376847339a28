# The rules of skein serve. After a change, run "systemctl reload skein". The variables in
# skein.env take precedence.
#
# All users can read this file. Put secrets into skein.env, or first run:
#
#   chgrp skein /etc/skein/skein.yaml && chmod 0640 /etc/skein/skein.yaml
log_level: info

# Clients can join only the topics of these namespaces. Everybody could read this example, and only
# backends publish.
# check_origin: ["https://app.example"]
# namespaces:
#   - {topics: "news:*", join: open, push: deny, history: {size: 100}}
