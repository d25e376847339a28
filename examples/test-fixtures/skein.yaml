handler_calls: 8
namespaces:
  - topics: "order:*"
    join: handler
    handler: ${APP_URL:-http://127.0.0.1:8000}/skein
    push: deny
    history: {size: 100}
