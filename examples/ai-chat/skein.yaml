demo: false
check_origin: ["http://127.0.0.1:8080", "http://localhost:8080"]

token_secrets: secret.key
connect: token
namespaces:
  - topics: ["answer:{sub}:*", "chat:{sub}:*"] # each user can join only their own
    push: deny
    history: {size: 1000}
