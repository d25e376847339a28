# Load balancers of clouds send new clients to an edge for up to 45 s after it began to stop.
# Until then, the edge serves them. If yours needs another time, change all three numbers by
# the same difference.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: skein-edge}
      spec:
        minReadySeconds: 82
        template:
          spec:
            terminationGracePeriodSeconds: 127
            containers:
              - name: edge
                env: [{name: SKEIN_DRAIN_DELAY, value: 45s}]
