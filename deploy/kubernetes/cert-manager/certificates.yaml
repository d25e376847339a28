# Source: skein/templates/cert-manager/certificates.yaml
# Each certificate is for a server and a client. Services of the fleet verify the name
# skein.internal (SKEIN_TLS_SERVER_NAME). Backends use the name of the Service. The command
# skein uses skein-operator.
---
# Source: skein/templates/cert-manager/certificates.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: skein-router
  labels: {app.kubernetes.io/part-of: skein}
spec:
  secretName: skein-router-tls
  commonName: skein-router
  dnsNames:
    - skein.internal
    - skein-router
  usages: [digital signature, server auth, client auth]
  duration: 720h         # 30 days
  renewBefore: 240h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {group: cert-manager.io, kind: Issuer, name: skein}
---
# Source: skein/templates/cert-manager/certificates.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: skein-presence
  labels: {app.kubernetes.io/part-of: skein}
spec:
  secretName: skein-presence-tls
  commonName: skein-presence
  dnsNames:
    - skein.internal
    - skein-presence
  usages: [digital signature, server auth, client auth]
  duration: 720h         # 30 days
  renewBefore: 240h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {group: cert-manager.io, kind: Issuer, name: skein}
---
# Source: skein/templates/cert-manager/certificates.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: skein-edge
  labels: {app.kubernetes.io/part-of: skein}
spec:
  secretName: skein-edge-tls
  commonName: skein-edge
  dnsNames:
    - skein.internal
  usages: [digital signature, server auth, client auth]
  duration: 720h         # 30 days
  renewBefore: 240h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {group: cert-manager.io, kind: Issuer, name: skein}
---
# Source: skein/templates/cert-manager/certificates.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: skein-operator
  labels: {app.kubernetes.io/part-of: skein}
spec:
  secretName: skein-operator-tls
  commonName: skein-operator
  dnsNames:
    - skein.internal
  usages: [digital signature, server auth, client auth]
  duration: 720h         # 30 days
  renewBefore: 240h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {group: cert-manager.io, kind: Issuer, name: skein}
