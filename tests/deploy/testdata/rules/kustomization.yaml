apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
generatorOptions: {disableNameSuffixHash: true}
configMapGenerator:
  - {name: skein-edge-settings, behavior: merge, files: [skein.yaml]}
  - {name: skein-router-settings, behavior: merge, files: [skein.yaml]}
