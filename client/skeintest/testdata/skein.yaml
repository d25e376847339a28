connect: handler
connect_handler: "grpc://${APP_GRPC}"
check_origin: ["https://app.example"]
namespaces:
  - {topics: "room:*", join: handler, push: handler, handler: "grpc://${APP_GRPC}"}
