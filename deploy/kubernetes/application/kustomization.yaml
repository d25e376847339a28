# An application with tokens, an HTTP handler, events, an API key and Redis. Copy this folder,
# and replace the addresses and topics. docs/kubernetes.md creates the Secrets.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Pods reload these files. With a hash in their names, each change would replace the pods.
generatorOptions: {disableNameSuffixHash: true}
configMapGenerator:
  - {name: skein-edge-settings, behavior: merge, files: [skein.yaml=edge.yaml]}
  - {name: skein-router-settings, behavior: merge, files: [skein.yaml=router.yaml]}
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: skein-edge}
      spec:
        template:
          spec:
            containers:
              - name: edge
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
                  - name: SKEIN_HISTORY_STORE   # needs a restart
                    valueFrom: {secretKeyRef: {name: skein-backend, key: redis}}
                volumeMounts:
                  - {name: secret-0, mountPath: /etc/skein/secrets/skein-backend, readOnly: true}
                  - {name: skein-values, mountPath: /etc/skein/values, readOnly: true}
            volumes:
              - {name: secret-0, secret: {secretName: skein-backend, defaultMode: 0440}}
              - name: skein-values
                projected: {sources: [{secret: {name: skein-backend, items: [{key: handler-secret, path: handler_secret}]}}]}
