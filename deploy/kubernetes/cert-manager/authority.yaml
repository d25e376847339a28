# Source: skein/templates/cert-manager/authority.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: skein-authority
  labels: {app.kubernetes.io/part-of: skein}
spec:
  secretName: skein-authority
  commonName: skein authority
  isCA: true
  duration: 87600h       # 10 years
  renewBefore: 8760h
  # Renewing the authority keeps its key. Existing certificates stay valid, and processes
  # with the old certificate of the authority accept new certificates.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {group: cert-manager.io, kind: Issuer, name: skein-authority}
---
# Source: skein/templates/cert-manager/authority.yaml
# Signs only the certificate of the authority.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: skein-authority
  labels: {app.kubernetes.io/part-of: skein}
spec:
  selfSigned: {}
---
# Source: skein/templates/cert-manager/authority.yaml
# Signs the certificates of the services.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: skein
  labels: {app.kubernetes.io/part-of: skein}
spec:
  ca:
    secretName: skein-authority
