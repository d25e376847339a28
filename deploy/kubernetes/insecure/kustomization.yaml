# gRPC without TLS. Use this component only in a network that nobody else can read, or that is
# encrypted below the pods. Services authenticate each other with the gossip key.
#
# Routers and presence instances do not start until their settings have api_keys, and your overlay
# states fleet_auth. A running fleet needs "optional" first; see docs/security.md.
#
#   patches:
#     - target: {kind: Deployment, name: skein-(router|presence)}
#       patch: |-
#         - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: SKEIN_FLEET_AUTH, value: required}}
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: router.yaml
  - path: presence.yaml
  - path: edge.yaml
  - target: {kind: Service, name: skein-(router|presence)$}
    patch: |-
      - {op: replace, path: /spec/ports/0/appProtocol, value: kubernetes.io/h2c}
