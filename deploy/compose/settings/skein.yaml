# The settings of one-server.yaml. Skein reloads its rules when this file changes.
log_level: info
# strict: true # set it for a new application, so that handlers must consent explicitly

# Clients can join only the topics of these namespaces.
# check_origin: ["https://app.example"]
# namespaces:
#   - {topics: "news:*", push: deny, history: {size: 100}}

# The API and the dashboard listen only inside the container until you add a key, which
# "skein keys api app --scopes publish" makes, and the three lines after it. Then restart.
# api_keys: [{name: app, sha256: "...", scopes: [publish]}]
# http: ":5002"
# dashboard: ":6002"
# insecure: true # no TLS within the network of Compose
