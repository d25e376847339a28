http: 127.0.0.1:5002 # the outbox worker publishes here
grpc: 127.0.0.1:5000 # only for commands such as skein tail and skein doctor
presence_grpc: 127.0.0.1:6000
demo: false

connect: handler
connect_handler: http://127.0.0.1:8000/skein
connect_cookies: [inbox_session]
check_origin: ["http://127.0.0.1:8000", "http://localhost:8000"]

events_handler: http://127.0.0.1:8000/skein
events_topics: [] # only the events of users

handler_calls: 8 # the requests that your app serves at once, divided by the number of routers
namespaces:
  - topics: "inbox:{sub}" # new tickets; users can join only their own inbox
    push: deny
    history: {size: 100}
  - topics: "ticket:*"
    join: handler
    handler: http://127.0.0.1:8000/skein
    push: relay_others
    client_events: [typing] # only the app can send messages
    sender: from
    history: {size: 1000, ttl: 1h}
    skip_history: [typing]
  - topics: team # the agents who are online
    join: handler
    handler: http://127.0.0.1:8000/skein
    push: deny
    presence: {key: handler, update: [status]}
