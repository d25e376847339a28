{{- if eq .Values.tls "cert-manager" }}
# Each certificate is for a server and a client. Services of the fleet verify the name
# skein.internal (SKEIN_TLS_SERVER_NAME). Backends use the name of the Service. The command
# skein uses skein-operator.
{{- range $name := list "router" "presence" "edge" "operator" (ternary "outbox" "" .Values.outbox.enabled) | compact }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: skein-{{ $name }}
  labels: {app.kubernetes.io/part-of: skein}
spec:
  secretName: skein-{{ $name }}-tls
  commonName: skein-{{ $name }}
  dnsNames:
    - skein.internal
    {{- if has $name (list "router" "presence") }}
    - skein-{{ $name }}
    {{- end }}
    {{- if and (eq $name "router") (include "skein.option" (list $ "router" "http")) }}
    - skein-router.{{ $.Release.Namespace }}.svc   # HTTP clients verify the name in the URL
    {{- end }}
  usages: [digital signature, server auth, client auth]
  duration: 720h         # 30 days
  renewBefore: 240h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {group: cert-manager.io, kind: Issuer, name: skein}
{{- end }}
{{- end }}
