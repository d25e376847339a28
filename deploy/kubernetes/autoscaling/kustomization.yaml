# Changes the number of edges by their connections and their CPU usage. The Deployment has no
# replicas, because each "kubectl apply" would reset the number.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - autoscaling.yaml
patches:
  - target: {kind: Deployment, name: skein-edge}
    patch: |-
      - {op: remove, path: /spec/replicas}
      - {op: add, path: /metadata/annotations/skein-mesh.io~1replicas, value: autoscaler}
