# The options of the fleet, which reloads this file when you save it. "skein dev" and "skein serve" read it too.
# Paths begin at the folder of compose.yaml.

# Every client needs a token that your backend has signed. To admit guests, write open.
connect: token
token_secrets: secrets/tokens/token.keys

# Clients can join only the topics of these namespaces.
namespaces:
  # Your backend decides who may join a room, and what its members may send.
  # The handler of a web application is a URL, such as http://backend:8000/skein.
  - topics: "room:*"
    join: handler
    push: handler
    handler: ${HANDLER:-dns:///backend:50051}
    presence: {key: handler}
    history: {size: 1000}

  # skein/deploy tests new edges here. Only the token in secrets/verify has this claim.
  - {topics: "skein-verify:{skein_verify}:*", push: relay, history: {size: 1000}}

# Replace this example by the number of requests that your backend serves at once, divided by the number of routers.
# Count its workers times their threads, or for Node and Go its database connections: 24 and three routers give 8.
handler_calls: 8

# If your handler is a URL, enable this line. Skein then signs its calls.
# handler_secret_file: secrets/handler/handler.secrets

# "skein init ." creates the key files that are missing.
api_keys:
  - {name: backend, file: secrets/api/backend/key, scopes: [publish, subscribe, disconnect, inspect]}

# This public key verifies only the token of skein/deploy. List your own public keys in further files.
token_keys: secrets/tokens/verify.pub
