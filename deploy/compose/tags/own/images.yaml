# The images of the services that have a tag of their own. ../images.yaml explains how Compose chooses.

services:
  router:
    extends: {service: router, file: ../../options.yaml}
    image: skein-router:${SKEIN_ROUTER_TAG:-local}
    build: {args: {VERSION: "${SKEIN_ROUTER_TAG:-local}"}}
  presence:
    extends: {service: presence, file: ../../options.yaml}
    image: skein-presence:${SKEIN_PRESENCE_TAG:-local}
    build: {args: {VERSION: "${SKEIN_PRESENCE_TAG:-local}"}}
  edge:
    extends: {service: edge, file: ../../options.yaml}
    image: skein-edge:${SKEIN_EDGE_TAG:-local}
    build: {args: {VERSION: "${SKEIN_EDGE_TAG:-local}"}}
