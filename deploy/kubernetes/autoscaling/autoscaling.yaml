# Source: skein/templates/autoscaling/autoscaling.yaml
# Adds edges fast. Removes one edge at a time, after its predecessor has moved its clients.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: skein-edge
  labels: {app.kubernetes.io/name: skein-edge, app.kubernetes.io/part-of: skein}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: skein-edge}
  minReplicas: 3
  maxReplicas: 20
  metrics:
    - type: Pods
      pods: {metric: {name: skein_socket_connections}, target: {type: AverageValue, averageValue: "20000"}}
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: 60}}
  behavior:
    scaleUp:
      policies: [{type: Percent, value: 50, periodSeconds: 60}, {type: Pods, value: 2, periodSeconds: 60}]
    scaleDown:
      stabilizationWindowSeconds: 900   # short pauses in the traffic must not move clients
      policies: [{type: Pods, value: 1, periodSeconds: 180}]
