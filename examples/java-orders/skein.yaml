connect: token
token_secrets: secret.key
namespaces:
  - topics: "order:{orders}" # the claim orders lists the orders of the user
    history: {size: 100}
    push: handler
    handler: 127.0.0.1:50051
