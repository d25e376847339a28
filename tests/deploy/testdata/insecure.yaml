# A fleet without TLS states who may call it. The component in insecure/ says the same to the Kustomize base.
tls: insecure
settings: {fleet_auth: required, api_keys: []}
