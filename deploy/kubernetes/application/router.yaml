# The reloadable options of routers. Keep the namespaces equal to those in edge.yaml.
watch_config: true
log_level: info
events_handler: http://app.default:8000/skein
handler_calls: 8 # the requests that your app serves at once, divided by the number of routers
namespaces:
  # Your app decides who may join a room, and what its members may send. If they only
  # receive, write push: deny.
  - {topics: "room:*", join: handler, push: handler, handler: "http://app.default:8000/skein", history: {size: 1000}}
api_keys:
  - {name: app, file: /etc/skein/secrets/skein-backend/api-key, scopes: [publish]}
handler_secret_file: /etc/skein/values/handler_secret   # also signs events
...
