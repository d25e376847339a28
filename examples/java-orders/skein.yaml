connect: token
token_secrets: secret.key
handler_calls: 8 # the requests that your app serves at once, divided by the number of routers
namespaces:
  - topics: "order:{orders}" # the claim orders lists the orders of the user
    history: {size: 100}
    push: handler
    handler: 127.0.0.1:50051
