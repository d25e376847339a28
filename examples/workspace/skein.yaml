grpc: 127.0.0.1:5000 # skein outbox publishes here
demo: false
sse: true

connect: handler
connect_handler: 127.0.0.1:50051
check_origin: ["http://127.0.0.1:8080", "http://localhost:8080"]

handler_calls: 8 # the requests that your app serves at once, divided by the number of routers
namespaces:
  - topics: chat
    join: open # for every user whom the connect handler has admitted
    push: handler
    handler: 127.0.0.1:50051
    history: {size: 1000, ttl: 1h}
  - topics: board
    join: handler
    handler: 127.0.0.1:50051
    presence: {key: handler}
    push: relay_others
    client_events: [cursor]
    latest_events: [cursor] # a slow client skips positions instead of falling behind
    sender: from
  - topics: feed
    join: open
    push: deny
    history: {size: 1000, ttl: 24h}
    replay: 100
