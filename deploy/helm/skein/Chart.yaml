apiVersion: v2
name: skein
description: A Skein fleet for Phoenix Channels clients. Install one release in each namespace.
type: application
version: 0.16.0
appVersion: 0.16.0   # tag of the images, unless image.tag is set
