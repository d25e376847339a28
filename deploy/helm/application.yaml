# Values for an application with tokens, an HTTP handler, events, an API key and Redis. Copy
# this file, and replace the addresses and topics. docs/kubernetes.md creates the Secrets.
edge:
  secrets: [skein-tokens]
  settings:
    <<: &application
      events-handler: http://app.default:8000/skein
      namespaces:
        # Your app decides who may join a room, and what its members may send. If they only
        # receive, write push: deny.
        - {topics: "room:*", join: handler, push: handler, handler: "http://app.default:8000/skein", history: {size: 1000}}
    connect: token
    token-secrets: /etc/skein/secrets/skein-tokens/token.key

router:
  secrets: [skein-backend]
  settings:
    <<: *application
    handler-calls: 8   # the requests that your app serves at once, divided by the number of routers
    api-keys:
      - {name: app, file: /etc/skein/secrets/skein-backend/api-key, scopes: [publish]}
    handler-secret: {secretKeyRef: {name: skein-backend, key: handler-secret}}   # also signs events
    history-store: {secretKeyRef: {name: skein-backend, key: redis}}
