# The options of all services with reload.yaml. They apply a change within about a second.
# docs/configuration.md marks the options that are reloadable.
log_level: info
handler_calls: 8 # the requests that your app serves at once, divided by the number of routers
namespaces:
  - {topics: "room:*", join: handler, push: handler, handler: "dns:///chat:50051", presence: {key: handler}, history: {size: 1000}}
  # Every visitor can join these topics. Only the demo page, "skein verify" and "skein bench" need them.
  - {topics: "demo:*", join: open, push: relay, history: {size: 1000}}
  - {topics: "presence:*", join: open, push: deny, presence: {key: params.user_id, meta: ["meta.*", online_at]}}
  - {topics: ["verify:*", "bench:*"], join: open, push: relay}
...
