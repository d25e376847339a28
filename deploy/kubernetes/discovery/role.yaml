# Source: skein/templates/discovery/role.yaml
# Services list the pods every few seconds. They need no watch.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: skein-discovery
  labels: {app.kubernetes.io/part-of: skein}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
---
# Source: skein/templates/discovery/role.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: skein-discovery
  labels: {app.kubernetes.io/part-of: skein}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: skein-discovery}
subjects:
  - {kind: ServiceAccount, name: skein-router}
  - {kind: ServiceAccount, name: skein-presence}
  - {kind: ServiceAccount, name: skein-edge}
