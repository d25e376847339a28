# The reloadable options of edges. Keep the namespaces equal to those in router.yaml.
watch_config: true
log_level: info
events_handler: http://app.default:8000/skein
namespaces:
  # Your app decides who may join a room, and what its members may send. If they only
  # receive, write push: deny.
  - {topics: "room:*", join: handler, push: handler, handler: "http://app.default:8000/skein", history: {size: 1000}}
connect: token
token_secrets: /etc/skein/secrets/skein-tokens/token.key
...
