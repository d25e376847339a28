apiVersion: apps/v1
kind: Deployment
metadata:
  name: skein-edge
spec:
  template:
    spec:
      containers:
        - name: edge
          env:
            - {name: SKEIN_INSECURE, value: "true"}
            - name: SKEIN_GOSSIP_KEYS   # without a certificate, an edge authenticates with this key
              valueFrom: {secretKeyRef: {name: skein-gossip, key: keys}}
            - {name: SKEIN_TLS_CERT, $patch: delete}
            - {name: SKEIN_TLS_KEY, $patch: delete}
            - {name: SKEIN_TLS_CA, $patch: delete}
            - {name: SKEIN_TLS_SERVER_NAME, $patch: delete}
          volumeMounts: [{mountPath: /etc/skein/tls, $patch: delete}]
      volumes: [{name: tls, $patch: delete}]
