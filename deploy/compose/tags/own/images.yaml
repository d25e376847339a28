# The images of the services that have a tag of their own. ../images.yaml explains how Compose chooses.

services:
  router:
    image: skein-router:${SKEIN_ROUTER_TAG:-local}
    build: {args: {VERSION: "${SKEIN_ROUTER_TAG:-local}"}}
  presence:
    image: skein-presence:${SKEIN_PRESENCE_TAG:-local}
    build: {args: {VERSION: "${SKEIN_PRESENCE_TAG:-local}"}}
  edge:
    image: skein-edge:${SKEIN_EDGE_TAG:-local}
    build: {args: {VERSION: "${SKEIN_EDGE_TAG:-local}"}}
