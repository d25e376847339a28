# The rules of the fleet for development. To change them, copy this folder, and set SKEIN_SETTINGS
# to the absolute path of the copy. The fleet applies a change within about a second.
api_keys: [] # every program on your machine may call the API; never copy this line to production
handler_calls: 16 # the requests that your app serves at once, divided by the number of routers
namespaces:
  - topics: "room:*"
    join: handler
    push: handler
    handler: ${HANDLER} # the value of SKEIN_HANDLER, or host.docker.internal:50051
    presence: {key: handler}
    history: {size: 1000}
...
