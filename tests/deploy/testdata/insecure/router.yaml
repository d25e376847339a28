watch_config: true
log_level: info
namespaces: [{topics: "news:*", join: open, push: deny}]
api_keys: []
...
