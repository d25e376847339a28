# Pass the secret in SKEIN_HANDLER_SECRET, and add api_keys: see README.md.
http: 127.0.0.1:5002 # the application publishes here
listen: 127.0.0.1:4100 # Phoenix has port 4000
demo: false

connect: handler
connect_handler: http://127.0.0.1:4110
connect_cookies: [_shop_key] # only if connect/3 reads the session
check_origin: ["http://localhost:4000"]

handler_calls: 8 # the requests that your app serves at once, divided by the number of routers
namespaces:
  - {topics: "product:*", join: handler, push: deny, handler: "http://127.0.0.1:4110"}
