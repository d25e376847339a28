# The Debian package. make deb and make release build it, and set the variables
# ARCH, VERSION and BINARIES.
name: skein
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: net
priority: optional
maintainer: Skein maintainers <maintainers@skein-mesh.invalid>
description: |
  Real-time server for Phoenix Channels clients.
  Edges serve client connections, routers deliver messages between edges, and
  presence instances track online users and balance the connections. Each is a
  separate service, and the service skein runs all three for one server. An
  administrator has to enable them.
homepage: https://github.com/skein-mesh/skein
license: Apache-2.0
mtime: "1970-01-01T00:00:00Z"
recommends: [ca-certificates]
contents:
  - {src: "${BINARIES}/skein", dst: /usr/bin/skein, file_info: {mode: 0755}, expand: true}
  - {src: "${BINARIES}/skein-edge", dst: /usr/bin/skein-edge, file_info: {mode: 0755}, expand: true}
  - {src: "${BINARIES}/skein-router", dst: /usr/bin/skein-router, file_info: {mode: 0755}, expand: true}
  - {src: "${BINARIES}/skein-presence", dst: /usr/bin/skein-presence, file_info: {mode: 0755}, expand: true}
  - {src: deploy/systemd/skein.service, dst: /usr/lib/systemd/system/skein.service, file_info: {mode: 0644}}
  - {src: deploy/systemd/skein-edge.service, dst: /usr/lib/systemd/system/skein-edge.service, file_info: {mode: 0644}}
  - {src: deploy/systemd/skein-router.service, dst: /usr/lib/systemd/system/skein-router.service, file_info: {mode: 0644}}
  - {src: deploy/systemd/skein-presence.service, dst: /usr/lib/systemd/system/skein-presence.service, file_info: {mode: 0644}}
  - {src: deploy/systemd/sysusers.conf, dst: /usr/lib/sysusers.d/skein.conf, file_info: {mode: 0644}}
  - {src: deploy/systemd/skein.env, dst: /etc/skein/skein.env, type: config|noreplace, file_info: {mode: 0600}}
  - {src: deploy/systemd/skein.yaml, dst: /usr/share/skein/skein.yaml, file_info: {mode: 0644}}
  - {src: deploy/systemd/edge.env, dst: /etc/skein/edge.env, type: config|noreplace, file_info: {mode: 0600}}
  - {src: deploy/systemd/router.env, dst: /etc/skein/router.env, type: config|noreplace, file_info: {mode: 0600}}
  - {src: deploy/systemd/presence.env, dst: /etc/skein/presence.env, type: config|noreplace, file_info: {mode: 0600}}
  - {src: deploy/systemd/fleet.yaml, dst: /usr/share/skein/fleet.yaml, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/skein/copyright, file_info: {mode: 0644}}
  - {src: "${BINARIES}/*.md", dst: /usr/share/doc/skein/, file_info: {mode: 0644}, expand: true}
  - {src: "${BINARIES}/docs", dst: /usr/share/doc/skein/docs, type: tree, expand: true}
  - {src: "${BINARIES}/proto", dst: /usr/share/skein/proto, type: tree, expand: true}
overrides:
  deb:
    scripts:
      postinstall: deploy/package/postinstall
      preremove: deploy/package/preremove
      postremove: deploy/package/postremove
