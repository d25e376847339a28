# A fleet in one namespace, with mutual TLS: kubectl apply -k deploy/kubernetes -n skein
#
# It needs the Secret skein-gossip, and a Secret with a certificate for each service. See
# docs/kubernetes.md. The component cert-manager creates and renews the certificates.
#
# To name the fleet, so that processes of other fleets are rejected, add this to your overlay:
#
#   configMapGenerator: [{name: skein-cluster, literals: [SKEIN_CLUSTER=production]}]
#
# Pods reload the ConfigMaps skein-edge-settings, skein-router-settings and skein-presence-settings.
# The base has no rules, so its edges do not start until your overlay puts namespaces into the first two.
# docs/kubernetes.md and the component application show how. Set options that need a restart as variables.
#
# Your overlay sets images, replicas, resources and settings, and selects components:
#
#   application      an example to copy: tokens, handlers, events, an API key and Redis
#   autoscaling      changes the number of edges by their CPU usage
#   cert-manager     creates and renews certificates with cert-manager
#   cloud-balancer   gives the load balancer of a cloud more time to notice that an edge stops
#   discovery        finds services through the Kubernetes API instead of DNS
#   haproxy          runs HAProxy in front of the edges
#   http-api         enables the HTTP API of the routers, which needs api_keys
#   insecure         disables TLS, for a private network; it needs fleet_auth and api_keys
#   monitoring       metrics and alerts for the Prometheus Operator
#
# "make gen" generates the files that begin with "Source" from the Helm chart in deploy/helm.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - router.yaml
  - presence.yaml
  - edge.yaml
  - network.yaml
