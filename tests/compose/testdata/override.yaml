# A fixed subnet lets a container keep its address after it was disconnected. The planner rebalances
# even a few clients, and soon after an edge was replaced.
services:
  presence:
    environment: {SKEIN_MIN_MOVES: "1", SKEIN_MIN_MOVE_SHARE: "0.01", SKEIN_DRAIN_COOLDOWN: 5s, SKEIN_MOVE_SPREAD: 5s}
  edge:
    environment: {SKEIN_DRAIN_SPREAD: 2s}
networks:
  mesh:
    internal: true
    ipam:
      config: [{subnet: "${MESH_SUBNET}"}]
