# Source: skein/templates/monitoring/monitoring.yaml
# The sidecar of Grafana's Helm chart loads ConfigMaps with the label grafana_dashboard.
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein-grafana
  labels: {app.kubernetes.io/part-of: skein, grafana_dashboard: "1"}
data:
  skein.json: "{\"annotations\":{\"list\":[]},\"editable\":true,\"links\":[],\"panels\":[{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":0},\"id\":1,\"panels\":[],\"title\":\"Clients\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Open WebSockets and long-poll sessions by edge.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":1},\"id\":2,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_socket_connections\",\"legendFormat\":\"{{instance}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_longpoll_sessions\",\"legendFormat\":\"{{instance}} long-poll\",\"refId\":\"B\"}],\"title\":\"Connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Sockets per second. Closes are grouped by reason.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":1},\"id\":3,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_socket_opens_total[$__rate_interval]))\",\"legendFormat\":\"opened\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_socket_closes_total[$__rate_interval]))\",\"legendFormat\":\"closed: {{reason}}\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_socket_refusals_total[$__rate_interval]))\",\"legendFormat\":\"rejected: {{reason}}\",\"refId\":\"C\"}],\"title\":\"Opened, closed, rejected\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Joins per second, by result.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":1},\"id\":4,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_protocol_total{reason=~\\\"joined|join_.*|too_many_channels\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Joins\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Joined channels, and topics with subscribers.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":9},\"id\":5,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_edge_subscribers)\",\"legendFormat\":\"channels\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_edge_topics)\",\"legendFormat\":\"topics, summed over all edges\",\"refId\":\"B\"}],\"title\":\"Channels and topics\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Errors per second that clients received, by reason.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":9},\"id\":6,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_protocol_total{reason!~\\\"joined|pushed|token_refreshed\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Client errors\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"An edge closes a socket with more than --outbox-bytes.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":9},\"id\":7,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_socket_queue_bytes\",\"legendFormat\":\"{{instance}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"rate(skein_socket_write_stalls_total[$__rate_interval])\",\"legendFormat\":\"{{instance}} stalls/s\",\"refId\":\"B\"}],\"title\":\"Bytes queued for clients\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":17},\"id\":8,\"panels\":[],\"title\":\"Messages\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Messages per second, by source.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":18},\"id\":9,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (source) (rate(skein_router_publishes_total{source!=\\\"peer\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{source}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_router_forwards_total[$__rate_interval]))\",\"legendFormat\":\"forwarded\",\"refId\":\"B\"}],\"title\":\"Published\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Deliveries per second. Each subscriber of a broadcast counts.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":18},\"id\":10,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"rate(skein_edge_deliveries_total[$__rate_interval])\",\"legendFormat\":\"{{instance}}\",\"refId\":\"A\"}],\"title\":\"Delivered\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Subscribers and edges that receive a message, on average.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":18},\"id\":11,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_edge_deliveries_total[$__rate_interval])) / sum(rate(skein_router_publishes_total{source!=\\\"peer\\\"}[$__rate_interval]))\",\"legendFormat\":\"subscribers per message\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_router_deliveries_total[$__rate_interval])) / sum(rate(skein_router_publishes_total{source!=\\\"peer\\\"}[$__rate_interval]))\",\"legendFormat\":\"edges per message\",\"refId\":\"B\"}],\"title\":\"Fan-out\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Time from the first process of the fleet until the edge receives the message.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":26},\"id\":12,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.5, sum by (instance, le) (rate(skein_edge_delivery_duration_seconds_bucket[$__rate_interval])))\",\"legendFormat\":\"{{instance}} median\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.99, sum by (instance, le) (rate(skein_edge_delivery_duration_seconds_bucket[$__rate_interval])))\",\"legendFormat\":\"{{instance}} p99\",\"refId\":\"B\"}],\"title\":\"Delivery latency\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Time until the owner of the topic accepts a push.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":26},\"id\":13,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.5, sum by (instance, le) (rate(skein_edge_publish_duration_seconds_bucket[$__rate_interval])))\",\"legendFormat\":\"{{instance}} median\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.99, sum by (instance, le) (rate(skein_edge_publish_duration_seconds_bucket[$__rate_interval])))\",\"legendFormat\":\"{{instance}} p99\",\"refId\":\"B\"}],\"title\":\"Publish latency\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Messages per second, by reason.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":26},\"id\":14,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_router_drops_total[$__rate_interval]))\",\"legendFormat\":\"router: {{reason}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_broadcasts_dropped_total[$__rate_interval]))\",\"legendFormat\":\"edge: {{reason}}\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_uplink_publishes_total{reason!=\\\"accepted\\\"}[$__rate_interval]))\",\"legendFormat\":\"publish: {{reason}}\",\"refId\":\"C\"}],\"title\":\"Dropped and rejected messages\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":34},\"id\":15,\"panels\":[],\"title\":\"Fleet\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Reported by each router and edge. All lines should be equal.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":35},\"id\":16,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_router_view_routers\",\"legendFormat\":\"{{instance}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_edge_uplink_view_agreeing\",\"legendFormat\":\"{{instance}}, routers that agree\",\"refId\":\"B\"}],\"title\":\"Ready routers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Members by role and state. The health is 0 for a reliable network, and higher otherwise.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":35},\"id\":17,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (role, state) (skein_cluster_members)\",\"legendFormat\":\"{{role}} {{state}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max(skein_cluster_health)\",\"legendFormat\":\"worst health\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (kind) (rate(skein_cluster_changes_total[$__rate_interval]))\",\"legendFormat\":\"{{kind}} per second\",\"refId\":\"C\"}],\"title\":\"Gossip\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Queues of routers and edges.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":35},\"id\":18,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_router_queue_bytes\",\"legendFormat\":\"{{instance}} to {{to}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_router_buffered_bytes\",\"legendFormat\":\"{{instance}} buffered\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_edge_uplink_queue_bytes\",\"legendFormat\":\"{{instance}} to routers\",\"refId\":\"C\"}],\"title\":\"Bytes queued between processes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"1 if the edge can reach a router that owns topics.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":43},\"id\":19,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_edge_uplink_ready\",\"legendFormat\":\"{{instance}}\",\"refId\":\"A\"}],\"title\":\"Ready edges\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Weights that edges report to load balancers, edges that follow a planner, and moved connections.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":43},\"id\":20,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_edge_weight_percent\",\"legendFormat\":\"{{instance}} weight %\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_edge_hints_followed)\",\"legendFormat\":\"edges with a planner\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_moves_total[$__rate_interval]))\",\"legendFormat\":\"moved per second: {{reason}}\",\"refId\":\"C\"}],\"title\":\"Weights and moves\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Deliveries to edges whose topics the owner does not know yet. They occur for a moment after each change.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":43},\"id\":21,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_router_deliveries_total[$__rate_interval]))\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Floods\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":51},\"id\":22,\"panels\":[],\"title\":\"Handlers and processes\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Measured by edges for complete calls, and by routers for the backend.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":0,\"y\":52},\"id\":23,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.99, sum by (namespace, method, le) (rate(skein_edge_handler_duration_seconds_bucket[$__rate_interval])))\",\"legendFormat\":\"{{namespace}} {{method}} p99\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.99, sum by (method, le) (rate(skein_router_handler_duration_seconds_bucket[$__rate_interval])))\",\"legendFormat\":\"backend, {{method}} p99\",\"refId\":\"B\"}],\"title\":\"Handler latency\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Calls per second, by result.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":6,\"y\":52},\"id\":24,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (namespace, outcome) (rate(skein_edge_handler_calls_total[$__rate_interval]))\",\"legendFormat\":\"{{namespace}} {{outcome}}\",\"refId\":\"A\"}],\"title\":\"Handler calls\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Used CPU cores.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":12,\"y\":52},\"id\":25,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"rate(process_cpu_seconds_total{job=~\\\"skein-.*\\\"}[$__rate_interval])\",\"legendFormat\":\"{{instance}}\",\"refId\":\"A\"}],\"title\":\"CPU\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Resident memory.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":18,\"y\":52},\"id\":26,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"process_resident_memory_bytes{job=~\\\"skein-.*\\\"}\",\"legendFormat\":\"{{instance}}\",\"refId\":\"A\"}],\"title\":\"Memory\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"A saturated handler responds, but gets more calls than it can serve. A broken one is unreachable, or fails most calls.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":0,\"y\":60},\"id\":27,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (target) (skein_router_handler_saturated)\",\"legendFormat\":\"{{target}} saturated\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (target) (skein_router_handler_broken)\",\"legendFormat\":\"{{target}} broken\",\"refId\":\"B\"}],\"title\":\"Saturated or broken handlers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Concurrent calls that the routers allow together, and the calls per second that this gives.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":6,\"y\":60},\"id\":28,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (target) (skein_router_handler_capacity)\",\"legendFormat\":\"{{target}} calls at once\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (target) (skein_router_handler_rate)\",\"legendFormat\":\"{{target}} calls per second\",\"refId\":\"B\"}],\"title\":\"Capacity of handlers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Calls that wait at routers, by kind.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":12,\"y\":60},\"id\":29,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (target, class) (skein_router_handler_waiting)\",\"legendFormat\":\"{{target}} {{class}}\",\"refId\":\"A\"}],\"title\":\"Queues of handlers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Calls per second, with the refused ones. It needs the option tenant_claim.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":18,\"y\":60},\"id\":30,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"topk(5, sum by (target, tenant) (skein_router_handler_tenant_calls))\",\"legendFormat\":\"{{tenant}} at {{target}}\",\"refId\":\"A\"}],\"title\":\"Busiest tenants\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"skein\"],\"templating\":{\"list\":[{\"current\":{},\"hide\":0,\"label\":\"Prometheus\",\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"timezone\":\"browser\",\"title\":\"Skein\",\"uid\":\"skein\",\"version\":1}"
---
# Source: skein/templates/monitoring/monitoring.yaml
# Scrapes all processes of the fleet. The alerts need the labels job and fleet.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: skein
  labels:
    app.kubernetes.io/part-of: skein
spec:
  selector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [skein-edge, skein-router, skein-presence]}
  jobLabel: app.kubernetes.io/name
  podMetricsEndpoints:
    - port: admin
      honorLabels: true   # Skein's label namespace is the prefix of topics
      relabelings:
        - {sourceLabels: [__meta_kubernetes_namespace], targetLabel: fleet}
---
# Source: skein/templates/monitoring/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: skein
  labels:
    app.kubernetes.io/part-of: skein
spec:
  # Alerts for fleets. docs/runbook.md has a section for each one. Scrape /metrics of every
  # process, with the jobs skein-edge, skein-router and skein-presence (prometheus.yaml).
  # If one Prometheus scrapes several fleets, give the processes of each one another label
  # "fleet".
  groups:
    - name: skein
      rules:
        - alert: SkeinProcessDown
          expr: up{job=~"skein-.*"} == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.job }} {{ $labels.instance }} is unreachable"
            runbook_url: docs/runbook.md#skeinprocessdown
        # The second part finds jobs that service discovery does not list any more.
        - alert: SkeinTooFewProcesses
          expr: |
            (count by (fleet, job) (up{job=~"skein-.*"} == 1)
              or 0 * count by (fleet, job) (last_over_time(up{job=~"skein-.*"}[1d]))) < 2
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "only {{ $value }} processes of {{ $labels.job }} run: the next failure interrupts clients"
            runbook_url: docs/runbook.md#skeintoofewprocesses
        - alert: SkeinEdgeNotReady
          expr: skein_edge_uplink_ready == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot reach any router that owns topics"
            runbook_url: docs/runbook.md#skeinedgenotready
        - alert: SkeinRouterUnreachable
          expr: skein_edge_uplink_unreachable == 1
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot reach router {{ $labels.router }}"
            runbook_url: docs/runbook.md#skeinrouterunreachable
        - alert: SkeinEdgeFull
          expr: |
            max by (fleet, instance) (skein_socket_accepted / skein_socket_accepted_limit) > 0.9
              or sum by (fleet, instance) (rate(skein_socket_refusals_total{reason="full"}[5m])) > 1
          for: 2m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} has little or no capacity for new clients"
            runbook_url: docs/runbook.md#skeinedgefull
        - alert: SkeinEdgeNotPolled
          expr: |
            increase(skein_edge_agent_checks_total[5m]) == 0
              and on (fleet) sum by (fleet) (increase(skein_edge_agent_checks_total[5m])) > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "no load balancer reads the weight of {{ $labels.instance }}, so it may get no clients"
            runbook_url: docs/runbook.md#skeinedgenotpolled
        - alert: SkeinViewsDisagree
          expr: skein_edge_uplink_view_agreeing < skein_edge_uplink_routers
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "routers of {{ $labels.instance }} disagree about the ready routers"
            runbook_url: docs/runbook.md#skeinviewsdisagree
        - alert: SkeinRouterViewsDiffer
          expr: max by (fleet) (skein_router_view_routers) != min by (fleet) (skein_router_view_routers)
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "routers report different numbers of ready routers"
            runbook_url: docs/runbook.md#skeinrouterviewsdiffer
        - alert: SkeinRouterDrops
          expr: sum by (fleet, instance, reason) (rate(skein_router_drops_total[5m])) > 1
          for: 2m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} drops or rejects more than one message per second: {{ $labels.reason }}"
            runbook_url: docs/runbook.md#skeinrouterdrops
        - alert: SkeinPublishesFail
          expr: |
            sum by (fleet, instance) (rate(skein_edge_uplink_publishes_total{reason!="accepted"}[5m]))
              > 0.1 + 0.01 * sum by (fleet, instance) (rate(skein_edge_uplink_publishes_total[5m]))
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "more than 1 % of the pushes at {{ $labels.instance }} fail"
            runbook_url: docs/runbook.md#skeinpublishesfail
        - alert: SkeinDeliverySlow
          expr: |
            histogram_quantile(0.99, sum by (fleet, instance, le) (rate(skein_edge_delivery_duration_seconds_bucket[5m]))) > 0.5
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "1 % of the messages need more than 500 ms to reach {{ $labels.instance }}"
            runbook_url: docs/runbook.md#skeindeliveryslow
        - alert: SkeinSlowClients
          expr: |
            sum by (fleet, instance) (rate(skein_socket_closes_total{reason="slow"}[5m]))
              > 0.1 + 0.001 * sum by (fleet, instance) (skein_socket_connections)
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} closes many clients that read too slowly"
            runbook_url: docs/runbook.md#skeinslowclients
        - alert: SkeinQueuesGrow
          expr: min_over_time(skein_router_queue_bytes[2m]) > 16777216
          for: 1m
          labels: {severity: ticket}
          annotations:
            summary: "more than 16 MiB are queued in {{ $labels.instance }} for an {{ $labels.to }}"
            runbook_url: docs/runbook.md#skeinqueuesgrow
        - alert: SkeinHandlerSaturated
          expr: |
            max by (fleet, target) (avg_over_time(skein_router_handler_saturated[2m])) > 0.5
              unless max by (fleet, target) (skein_router_handler_broken) == 1
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "the handler {{ $labels.target }} works, but gets more calls than it can serve"
            runbook_url: docs/runbook.md#skeinhandlersaturated
        - alert: SkeinHandlerFails
          # The refusals of a saturated handler have the alert above.
          expr: |
            sum by (fleet, instance, namespace) (
              rate(skein_edge_handler_calls_total{outcome!="answered"}[5m])
                unless (skein_edge_handler_calls_total{outcome="overloaded"} and on (fleet) max_over_time(skein_router_handler_saturated[5m]) == 1)
            ) > 0.1 + 0.05 * sum by (fleet, instance, namespace) (rate(skein_edge_handler_calls_total[5m]))
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "more than 5 % of the calls to the handler of {{ $labels.namespace }} fail"
            runbook_url: docs/runbook.md#skeinhandlerfails
        - alert: SkeinHistoryStoreDown
          expr: max_over_time(skein_router_history_available[1m]) == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot use the history store: publishes to topics with a history fail"
            runbook_url: docs/runbook.md#skeinhistorystoredown
        - alert: SkeinSiteCutOff
          expr: max_over_time(skein_site_connected[1m]) == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot reach the other sites"
            runbook_url: docs/runbook.md#skeinsitecutoff
        - alert: SkeinBridgeTrafficHigh
          # Half of 1 Gbit/s. Adjust it to the network of your Redis servers.
          expr: sum by (fleet, direction) (rate(skein_site_bytes_total[5m])) * 8 > 500e6
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $value | humanize }}bit/s are {{ $labels.direction }} through the bridge between sites"
            runbook_url: docs/runbook.md#skeinbridgetraffichigh
        - alert: SkeinGossipFlaps
          expr: increase(skein_cluster_changes_total{kind="failed"}[10m]) > 3
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} reported more than three failed members in ten minutes"
            runbook_url: docs/runbook.md#skeingossipflaps
        - alert: SkeinGossipUnhealthy
          expr: min_over_time(skein_cluster_health[2m]) > 0
          for: 3m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} has an unreliable network connection"
            runbook_url: docs/runbook.md#skeingossipunhealthy
        - alert: SkeinNobodyPlans
          expr: skein_edge_hints_followed == 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} has no planner: connections are not rebalanced"
            runbook_url: docs/runbook.md#skeinnobodyplans
        - alert: SkeinCertificateExpires
          expr: skein_tls_certificate_expiry_seconds - time() < 7 * 86400
          for: 1h
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.file }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
            runbook_url: docs/runbook.md#skeincertificateexpires
        - alert: SkeinOutboxStalls
          # The age is absent while the table cannot be read. All readers report the same table.
          expr: |
            max by (fleet, job) (skein_outbox_oldest_row_age_seconds) > 60
              or max by (fleet, job) (skein_outbox_database_up) == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "rows of {{ $labels.job }} have waited for more than a minute, or their table cannot be read"
            runbook_url: docs/runbook.md#skeinoutboxstalls
        - alert: SkeinOutboxInvalidRows
          expr: max by (fleet, job) (skein_outbox_rows{state="invalid"}) > 0
          for: 1m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $value }} committed rows of {{ $labels.job }} are invalid, and no client has received them"
            runbook_url: docs/runbook.md#skeinoutboxinvalidrows
        # Presence instances compare the processes. Kubernetes needs up to two minutes to update all pods.
        - alert: SkeinRulesDiffer
          expr: max by (fleet, process, key) (max_over_time(skein_fleet_rule_differences[1m])) > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.process }} differs from the other processes in {{ $labels.key }}"
            runbook_url: docs/runbook.md#skeinrulesdiffer
        - alert: SkeinConfigInvalid
          expr: skein_config_valid == 0
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} has rejected its configuration, and may not start again"
            runbook_url: docs/runbook.md#skeinconfiginvalid
        - alert: SkeinRestartNeeded
          expr: skein_config_restart_needed > 0
          for: 1h
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} needs a restart for {{ $value }} of its changed options"
            runbook_url: docs/runbook.md#skeinrestartneeded
