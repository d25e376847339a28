# The options of all services with reload.yaml. They apply a change within about a second.
# docs/configuration.md marks the options that are reloadable.
log_level: info
# strict: true # set it for a new application, so that handlers must consent explicitly
namespaces:
  - {topics: "room:*", join: handler, push: handler, handler: "dns:///chat:50051", presence: {key: handler}, history: {size: 1000}}
  - {topics: "demo:*", history: {size: 1000}} # the demo page
  - {topics: "presence:*", presence: {key: params.user_id, meta: ["meta.*", online_at]}}
  - {topics: "*"}
...
