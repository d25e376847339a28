# The settings of one-server.yaml. Skein reloads its rules when this file changes.
log_level: info

# Clients can join only the topics of these namespaces. Everybody could read this example, and only
# backends publish.
# check_origin: ["https://app.example"]
# namespaces:
#   - {topics: "news:*", join: open, push: deny, history: {size: 100}}

# The HTTP API is off, and the dashboard listens only inside the container. To open both, create a key
# with "skein keys api app --scopes publish", replace the next line by the four after it, and restart.
http: ""
# api_keys: [{name: app, sha256: "...", scopes: [publish]}]
# http: ":5002"
# dashboard: ":6002"
# insecure: true # no TLS within the network of Compose
