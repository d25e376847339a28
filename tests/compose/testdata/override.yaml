# Edges without clients need no long drain.
services:
  edge:
    environment: {SKEIN_DRAIN_SPREAD: 2s}
