apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
generatorOptions: {disableNameSuffixHash: true}
configMapGenerator:
  - {name: skein-router-settings, behavior: merge, files: [skein.yaml=router.yaml]}
  - {name: skein-presence-settings, behavior: merge, files: [skein.yaml=presence.yaml]}
patches:
  - target: {kind: Deployment, name: skein-(router|presence)}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: SKEIN_FLEET_AUTH, value: required}}
