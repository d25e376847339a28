connect: handler
connect_handler: "grpc://${APP_GRPC:-127.0.0.1:50051}"
token_secrets: token.key
database: "${DATABASE_URL:-postgres:///chat}?schema=skein"
handler_calls: 8   # the requests that your app serves at once
namespaces:
  - topics: "user:{sub}"
    push: deny
    history: {size: 100, ttl: 1h}
  - topics: news
    join: token
    push: deny
  - topics: "room:*"
    join: handler
    push: handler
    handler: "grpc://${APP_GRPC:-127.0.0.1:50051}"
    history: {size: 100, ttl: 1h}
    presence: {key: claims.sub}
