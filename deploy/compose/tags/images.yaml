# The images of the services that have no tag of their own, such as SKEIN_ROUTER_TAG.
#
# Compose 1.29, the version of Debian 12, cannot nest one default in another. So a service chooses its
# file by the path tags/own/TAG/../images.yaml, which is own/images.yaml with a tag, and this file without.

services:
  router:
    extends: {service: router, file: ../options.yaml}
    image: skein-router:${SKEIN_TAG:-local}
    build: {args: {VERSION: "${SKEIN_TAG:-local}"}}
  presence:
    extends: {service: presence, file: ../options.yaml}
    image: skein-presence:${SKEIN_TAG:-local}
    build: {args: {VERSION: "${SKEIN_TAG:-local}"}}
  edge:
    extends: {service: edge, file: ../options.yaml}
    image: skein-edge:${SKEIN_TAG:-local}
    build: {args: {VERSION: "${SKEIN_TAG:-local}"}}
