# The HTTP API at https://skein-router.skein.svc:5002. List this component after cert-manager.
# In another namespace than skein, add your name to the certificate in the same way.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: Deployment, name: skein-router}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: SKEIN_HTTP, value: ":5002"}}
  - target: {kind: Certificate, name: skein-router}
    patch: |-
      - {op: add, path: /spec/dnsNames/-, value: skein-router.skein.svc}
