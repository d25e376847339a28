# An application with tokens, an HTTP handler, events, an API key and Redis. Copy this folder,
# and replace the addresses and topics. docs/kubernetes.md creates the Secrets.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: Deployment, name: skein-(edge|router)}
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: SKEIN_EVENTS_HANDLER, value: "http://app.default:8000/skein"}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: SKEIN_NAMESPACES
          value: '[{"handler":"http://app.default:8000/skein","history":{"size":1000},"join":"handler","topics":"room:*"}]'
  - patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: skein-edge}
      spec:
        template:
          spec:
            containers:
              - name: edge
                env:
                  - {name: SKEIN_CONNECT, value: token}
                  - {name: SKEIN_TOKEN_KEYS, value: /etc/skein/secrets/skein-tokens/token.key}
                volumeMounts: [{name: secret-0, mountPath: /etc/skein/secrets/skein-tokens, readOnly: true}]
            volumes: [{name: secret-0, secret: {secretName: skein-tokens, defaultMode: 0440}}]
  - patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: skein-router}
      spec:
        template:
          spec:
            containers:
              - name: router
                env:
                  - name: SKEIN_API_KEYS
                    value: '[{"file":"/etc/skein/secrets/skein-backend/api-key","name":"app","scopes":["publish"]}]'
                  - name: SKEIN_HANDLER_SECRET   # also signs events
                    valueFrom: {secretKeyRef: {name: skein-backend, key: handler-secret}}
                  - name: SKEIN_HISTORY_STORE
                    valueFrom: {secretKeyRef: {name: skein-backend, key: redis}}
                volumeMounts: [{name: secret-0, mountPath: /etc/skein/secrets/skein-backend, readOnly: true}]
            volumes: [{name: secret-0, secret: {secretName: skein-backend, defaultMode: 0440}}]
