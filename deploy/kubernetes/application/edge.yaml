# The reloadable options of edges. Keep the namespaces equal to those in router.yaml.
watch_config: true
log_level: info
events_handler: http://app.default:8000/skein
strict: true
namespaces:
  # With push: relay, members can broadcast any event. Write push: handler to check their
  # events, or push: deny if they only receive.
  - {topics: "room:*", join: handler, push: relay, handler: "http://app.default:8000/skein", history: {size: 1000}}
connect: token
token_keys: /etc/skein/secrets/skein-tokens/token.key
...
