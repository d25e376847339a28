# Paths of the methods over HTTP. They are not in router.proto, so that clients in
# other languages do not need the annotations. Subscribe is a POST because a query
# cannot contain a list of objects.
type: google.api.Service
config_version: 3
http:
  rules:
    - selector: skein.router.v1.RouterService.Publish
      post: /v1/publish
      body: "*"
    - selector: skein.router.v1.RouterService.PublishBatch
      post: /v1/publish/batch
      body: "*"
    - selector: skein.router.v1.RouterService.Subscribe
      post: /v1/subscribe
      body: "*"
    - selector: skein.router.v1.RouterService.History
      get: /v1/history
    - selector: skein.router.v1.RouterService.ClearHistory
      post: /v1/history/clear
      body: "*"
    - selector: skein.router.v1.RouterService.Disconnect
      post: /v1/disconnect
      body: "*"
    - selector: skein.router.v1.RouterService.CloseChannels
      post: /v1/channels/close
      body: "*"
    - selector: skein.presence.v1.PresenceService.List
      post: /v1/presence/list
      body: "*"
    - selector: skein.presence.v1.PresenceService.Count
      post: /v1/presence/count
      body: "*"
    - selector: skein.presence.v1.PresenceService.Watch
      post: /v1/presence/watch
      body: "*"
    - selector: skein.presence.v1.PresenceService.IsOnline
      post: /v1/presence/online
      body: "*"
