# Values for an application with tokens, an HTTP handler, events, an API key and Redis. Copy
# this file, and replace the addresses and topics. docs/kubernetes.md creates the Secrets.
edge:
  secrets: [skein-tokens]
  settings:
    <<: &application
      events-handler: http://app.default:8000/skein
      strict: true
      namespaces:
        # With push: relay, members can broadcast any event. Write push: handler to check their
        # events, or push: deny if they only receive.
        - {topics: "room:*", join: handler, push: relay, handler: "http://app.default:8000/skein", history: {size: 1000}}
    connect: token
    token-keys: /etc/skein/secrets/skein-tokens/token.key

router:
  secrets: [skein-backend]
  settings:
    <<: *application
    api-keys:
      - {name: app, file: /etc/skein/secrets/skein-backend/api-key, scopes: [publish]}
    handler-secret: {secretKeyRef: {name: skein-backend, key: handler-secret}}   # also signs events
    history-store: {secretKeyRef: {name: skein-backend, key: redis}}
