# The namespaces of the recorded application. The tests replace HANDLER with its address.
namespaces:
  - topics: "room:*"
    join: handler
    push: handler
    handler: HANDLER
  - topics: "presence:*"
    join: handler
    push: handler
    handler: HANDLER
    presence:
      key: handler
  - topics: exact
    join: handler
    push: handler
    handler: HANDLER
connect: open
connect_handler: HANDLER
