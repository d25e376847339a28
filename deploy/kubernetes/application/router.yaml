# The reloadable options of routers. Keep the namespaces equal to those in edge.yaml.
watch_config: true
log_level: info
events_handler: http://app.default:8000/skein
strict: true
namespaces:
  # With push: relay, members can broadcast any event. Write push: handler to check their
  # events, or push: deny if they only receive.
  - {topics: "room:*", join: handler, push: relay, handler: "http://app.default:8000/skein", history: {size: 1000}}
api_keys:
  - {name: app, file: /etc/skein/secrets/skein-backend/api-key, scopes: [publish]}
handler_secret_file: /etc/skein/values/handler_secret   # also signs events
...
