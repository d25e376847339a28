watch_config: true
log_level: info
api_keys: []
...
