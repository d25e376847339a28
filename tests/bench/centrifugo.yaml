# The settings of Centrifugo 6 in `make bench CENTRIFUGO=PATH`. Quotes name the pages of its manual.
# Variables add the addresses, the secrets and, for two nodes, the engine Redis ("Engines and scalability").
#
# Everything else has its default. Batched writes need its Pro edition, compression costs CPU time, and
# client.concurrency would reorder a client's messages. Like Skein's, its clients speak JSON.

usage_stats: {disabled: true} # it would send statistics to its makers

# Neither server checks tokens, which cost time only when a client connects.
client: {allow_anonymous_connect_without_token: true}

channel:
  proxy: # variables have the real addresses
    publish: {endpoint: "http://127.0.0.1/publish"}
    subscribe: {endpoint: "http://127.0.0.1/subscribe"}
  namespaces: # "Channels and namespaces" recommends one for each feature
    - &open
      name: room
      allow_subscribe_for_client: true
      allow_subscribe_for_anonymous: true
      allow_publish_for_subscriber: true
      allow_publish_for_anonymous: true
    - <<: *open
      name: asked
      publish_proxy_enabled: true # "Proxy events to the backend"
    - &kept
      <<: *open
      name: kept
      history_size: 100 # "History and recovery"
      history_ttl: 5m
      force_recovery: true
    - <<: *kept
      name: inbox
      history_size: 10
    # Only the rows trips-* use the following ones.
    - <<: *kept
      name: paged
      history_ttl: 24h
    - <<: *open
      name: guarded
      subscribe_proxy_enabled: true
      publish_proxy_enabled: true
    - <<: *open
      name: listed
      presence: true # "Online presence"
      allow_presence_for_subscriber: true
      allow_presence_for_anonymous: true
