name: skein_client
description: >-
  A client for Skein that receives and sends messages once and in order, across
  reconnects, expired tokens and restarts of the app.
version: 0.16.0
repository: https://github.com/skein-mesh/skein/tree/main/clients/dart
topics: [websocket, realtime, phoenix]

environment:
  sdk: ^3.10.0
