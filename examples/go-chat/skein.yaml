# The settings of Skein for this chat: the backend decides about joins and pushes
# in topics room:*, and names the user of each channel for the presence list.
grpc: 127.0.0.1:5000 # for skein tail and skein publish
demo: false # the demo page does not follow the rules of this chat
handler_calls: 8 # the requests that your app serves at once, divided by the number of routers
namespaces:
  - topics: "room:*"
    join: handler
    push: handler
    handler: 127.0.0.1:50051
    presence:
      key: handler
