# Source: skein/templates/monitoring/monitoring.yaml
# The sidecar of Grafana's Helm chart loads ConfigMaps with the label grafana_dashboard.
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein-grafana
  labels: {app.kubernetes.io/part-of: skein, grafana_dashboard: "1"}
data:
  skein.json: "{\"annotations\":{\"list\":[]},\"editable\":true,\"links\":[],\"panels\":[{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":0},\"id\":1,\"panels\":[],\"title\":\"Clients\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Open WebSockets and long-poll sessions by edge.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":1},\"id\":2,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_socket_connections{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_socket_connections{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_longpoll_sessions{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_longpoll_sessions{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} long-poll\",\"refId\":\"B\"}],\"title\":\"Connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Sockets per second. Closes are grouped by reason.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":1},\"id\":3,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_socket_opens_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"opened\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_socket_closes_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"closed: {{reason}}\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_socket_refusals_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"rejected: {{reason}}\",\"refId\":\"C\"}],\"title\":\"Opened, closed, rejected\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Joins per second, by result.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":1},\"id\":4,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_protocol_total{fleet=~\\\"$fleet\\\",reason=~\\\"joined|join_.*|too_many_channels\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Joins\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Joined channels, and topics with subscribers.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":9},\"id\":5,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_edge_subscribers{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"channels\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_edge_topics{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"topics, summed over all edges\",\"refId\":\"B\"}],\"title\":\"Channels and topics\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Errors per second that clients received, by reason.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":9},\"id\":6,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_protocol_total{fleet=~\\\"$fleet\\\",reason!~\\\"joined|pushed|token_refreshed|latest_replaced\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Client errors\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"An edge closes a socket with more than --outbox-bytes.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":9},\"id\":7,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_socket_queue_bytes{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_socket_queue_bytes{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"rate(skein_socket_write_stalls_total{fleet=~\\\"$fleet\\\"}[$__rate_interval])\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(rate(skein_socket_write_stalls_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} stalls/s\",\"refId\":\"B\"}],\"title\":\"Bytes queued for clients\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Connection requests per second, by outcome.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":17},\"id\":31,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_admissions_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_edge_admissions_slowed_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"rejected with a delay\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_edge_admissions_tokens_ignored_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"invalid token ignored\",\"refId\":\"C\"}],\"title\":\"Admissions\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Open streams by edge. They also count as connections.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":17},\"id\":32,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (fleet, instance) (skein_socket_streams{fleet=~\\\"$fleet\\\"})\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(sum by (fleet, instance) (skein_socket_streams{fleet=~\\\"$fleet\\\"}), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"Streams of server-sent events\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Requests, ended sessions and lost messages per second.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":17},\"id\":33,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (outcome) (rate(skein_longpoll_requests_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"request: {{outcome}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_longpoll_forwards_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"forwarded\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_longpoll_ends_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"ended: {{reason}}\",\"refId\":\"C\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_longpoll_drops_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"dropped: {{reason}}\",\"refId\":\"D\"}],\"title\":\"Long-poll\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Bytes per second after the handshake.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"Bps\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":25},\"id\":34,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_socket_bytes_in_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"received\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_socket_bytes_out_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"sent\",\"refId\":\"B\"}],\"title\":\"Traffic of clients\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Frames per second, and the system calls that wrote them.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":25},\"id\":35,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_socket_frames_in_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"received\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_socket_frames_out_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"sent\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_socket_writes_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"writes\",\"refId\":\"C\"}],\"title\":\"Frames\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Values of latest_events that a slow client skipped. A replaced value is normal; a dropped one had no room.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":25},\"id\":36,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_protocol_total{fleet=~\\\"$fleet\\\",reason=~\\\"latest_.*\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Latest values\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":33},\"id\":8,\"panels\":[],\"title\":\"Messages\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Messages per second, by source.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":34},\"id\":9,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (source) (rate(skein_router_publishes_total{fleet=~\\\"$fleet\\\",source!=\\\"peer\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{source}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_router_forwards_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"forwarded\",\"refId\":\"B\"}],\"title\":\"Published\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Deliveries per second. Each subscriber of a broadcast counts.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":34},\"id\":10,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"rate(skein_edge_deliveries_total{fleet=~\\\"$fleet\\\"}[$__rate_interval])\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(rate(skein_edge_deliveries_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"Delivered\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Subscribers and edges that receive a message, on average.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":34},\"id\":11,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_edge_deliveries_total{fleet=~\\\"$fleet\\\"}[$__rate_interval])) / sum(rate(skein_router_publishes_total{fleet=~\\\"$fleet\\\",source!=\\\"peer\\\"}[$__rate_interval]))\",\"legendFormat\":\"subscribers per message\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_router_deliveries_total{fleet=~\\\"$fleet\\\"}[$__rate_interval])) / sum(rate(skein_router_publishes_total{fleet=~\\\"$fleet\\\",source!=\\\"peer\\\"}[$__rate_interval]))\",\"legendFormat\":\"edges per message\",\"refId\":\"B\"}],\"title\":\"Fan-out\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Time from the first process of the fleet until the edge receives the message.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":42},\"id\":12,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.5, sum by (fleet, instance, le) (rate(skein_edge_delivery_duration_seconds_bucket{fleet=~\\\"$fleet\\\"}[$__rate_interval])))\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(histogram_quantile(0.5, sum by (fleet, instance, le) (rate(skein_edge_delivery_duration_seconds_bucket{fleet=~\\\"$fleet\\\"}[$__rate_interval]))), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} median\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.99, sum by (fleet, instance, le) (rate(skein_edge_delivery_duration_seconds_bucket{fleet=~\\\"$fleet\\\"}[$__rate_interval])))\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(histogram_quantile(0.99, sum by (fleet, instance, le) (rate(skein_edge_delivery_duration_seconds_bucket{fleet=~\\\"$fleet\\\"}[$__rate_interval]))), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} p99\",\"refId\":\"B\"}],\"title\":\"Delivery latency\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Time until the owner of the topic accepts a push.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":42},\"id\":13,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.5, sum by (fleet, instance, le) (rate(skein_edge_publish_duration_seconds_bucket{fleet=~\\\"$fleet\\\"}[$__rate_interval])))\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(histogram_quantile(0.5, sum by (fleet, instance, le) (rate(skein_edge_publish_duration_seconds_bucket{fleet=~\\\"$fleet\\\"}[$__rate_interval]))), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} median\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.99, sum by (fleet, instance, le) (rate(skein_edge_publish_duration_seconds_bucket{fleet=~\\\"$fleet\\\"}[$__rate_interval])))\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(histogram_quantile(0.99, sum by (fleet, instance, le) (rate(skein_edge_publish_duration_seconds_bucket{fleet=~\\\"$fleet\\\"}[$__rate_interval]))), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} p99\",\"refId\":\"B\"}],\"title\":\"Publish latency\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Messages per second, by reason.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":42},\"id\":14,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_router_drops_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"router: {{reason}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_broadcasts_dropped_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"edge: {{reason}}\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_uplink_publishes_total{fleet=~\\\"$fleet\\\",reason!=\\\"accepted\\\"}[$__rate_interval]))\",\"legendFormat\":\"publish: {{reason}}\",\"refId\":\"C\"}],\"title\":\"Dropped and rejected messages\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":50},\"id\":15,\"panels\":[],\"title\":\"Fleet\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Reported by each router and edge. All lines should be equal.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":51},\"id\":16,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_router_view_routers{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_router_view_routers{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_edge_uplink_view_agreeing{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_edge_uplink_view_agreeing{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}, routers that agree\",\"refId\":\"B\"}],\"title\":\"Ready routers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Members by role and state. The health is 0 for a reliable network, and higher otherwise.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":51},\"id\":17,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (role, state) (skein_cluster_members{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"{{role}} {{state}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max(skein_cluster_health{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"worst health\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (kind) (rate(skein_cluster_changes_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{kind}} per second\",\"refId\":\"C\"}],\"title\":\"Gossip\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Queues of routers and edges.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":51},\"id\":18,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_router_queue_bytes{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_router_queue_bytes{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} to {{to}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_router_buffered_bytes{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_router_buffered_bytes{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} buffered\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_edge_uplink_queue_bytes{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_edge_uplink_queue_bytes{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} to routers\",\"refId\":\"C\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_edge_backlog_bytes{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_edge_backlog_bytes{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} to large topics\",\"refId\":\"D\"}],\"title\":\"Bytes queued between processes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"1 if the edge can reach a router that owns topics.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":59},\"id\":19,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_edge_uplink_ready{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_edge_uplink_ready{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"Ready edges\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Weights that edges report to load balancers, edges that follow a planner, and moved connections.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":59},\"id\":20,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"skein_edge_weight_percent{fleet=~\\\"$fleet\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(skein_edge_weight_percent{fleet=~\\\"$fleet\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} weight %\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_edge_hints_followed{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"edges with a planner\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_moves_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"moved per second: {{reason}}\",\"refId\":\"C\"}],\"title\":\"Weights and moves\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Deliveries to edges whose topics the owner does not know yet. They occur for a moment after each change.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":59},\"id\":21,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_router_deliveries_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Floods\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Changes of the set of ready routers, and the publishes that waited.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":67},\"id\":37,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max(rate(skein_router_view_changes_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"changes\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (for) (rate(skein_router_buffered_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"waited for: {{for}}\",\"refId\":\"B\"}],\"title\":\"Changes of owners\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The edges that are attached to each router, and their registered topics.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":67},\"id\":38,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (fleet, instance) (skein_router_edges{fleet=~\\\"$fleet\\\"})\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(sum by (fleet, instance) (skein_router_edges{fleet=~\\\"$fleet\\\"}), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} edges\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (fleet, instance) (skein_router_interests{fleet=~\\\"$fleet\\\"})\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(sum by (fleet, instance) (skein_router_interests{fleet=~\\\"$fleet\\\"}), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}} topics\",\"refId\":\"B\"}],\"title\":\"Edges and their topics\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Rejected connections, calls and gossip messages, and failed queries for addresses.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":67},\"id\":39,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_refused_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"rejected: {{reason}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_cluster_seeds_failures_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"discovery: {{reason}}\",\"refId\":\"B\"}],\"title\":\"Rejected peers and failed discovery\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":75},\"id\":22,\"panels\":[],\"title\":\"Handlers and processes\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Measured by edges for complete calls, and by routers for the backend.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":0,\"y\":76},\"id\":23,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.99, sum by (namespace, method, le) (rate(skein_edge_handler_duration_seconds_bucket{fleet=~\\\"$fleet\\\",method!=\\\"history\\\"}[$__rate_interval])))\",\"legendFormat\":\"{{namespace}} {{method}} p99\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"histogram_quantile(0.99, sum by (method, le) (rate(skein_router_handler_duration_seconds_bucket{fleet=~\\\"$fleet\\\"}[$__rate_interval])))\",\"legendFormat\":\"backend, {{method}} p99\",\"refId\":\"B\"}],\"title\":\"Handler latency\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Calls per second, by result.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":6,\"y\":76},\"id\":24,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (namespace, outcome) (rate(skein_edge_handler_calls_total{fleet=~\\\"$fleet\\\",method!=\\\"history\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{namespace}} {{outcome}}\",\"refId\":\"A\"}],\"title\":\"Handler calls\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Used CPU cores.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":12,\"y\":76},\"id\":25,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"rate(process_cpu_seconds_total{fleet=~\\\"$fleet\\\",job=~\\\"skein-.*\\\"}[$__rate_interval])\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(rate(process_cpu_seconds_total{fleet=~\\\"$fleet\\\",job=~\\\"skein-.*\\\"}[$__rate_interval]), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"CPU\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Resident memory.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":18,\"y\":76},\"id\":26,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"process_resident_memory_bytes{fleet=~\\\"$fleet\\\",job=~\\\"skein-.*\\\"}\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(process_resident_memory_bytes{fleet=~\\\"$fleet\\\",job=~\\\"skein-.*\\\"}, \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"Memory\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"A saturated handler responds, but gets more calls than it can serve. A broken one is unreachable, or fails most calls.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":0,\"y\":84},\"id\":27,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (target) (skein_router_handler_saturated{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"{{target}} saturated\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (target) (skein_router_handler_broken{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"{{target}} broken\",\"refId\":\"B\"}],\"title\":\"Saturated or broken handlers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Concurrent calls that the routers allow together, and the calls per second that this gives.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":6,\"y\":84},\"id\":28,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (target) (skein_router_handler_capacity{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"{{target}} calls at once\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (target) (skein_router_handler_rate{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"{{target}} calls per second\",\"refId\":\"B\"}],\"title\":\"Capacity of handlers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Calls that wait at routers, by kind.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":12,\"y\":84},\"id\":29,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (target, class) (skein_router_handler_waiting{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"{{target}} {{class}}\",\"refId\":\"A\"}],\"title\":\"Queues of handlers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Calls per second, with the refused ones. It needs the option tenant_claim.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":18,\"y\":84},\"id\":30,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"topk(5, sum by (target, tenant) (skein_router_handler_tenant_calls{fleet=~\\\"$fleet\\\"}))\",\"legendFormat\":\"{{tenant}} at {{target}}\",\"refId\":\"A\"}],\"title\":\"Busiest tenants\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Calls of handlers per second, by target and outcome.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":0,\"y\":92},\"id\":40,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (target, outcome) (rate(skein_router_handler_calls_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{target}} {{outcome}}\",\"refId\":\"A\"}],\"title\":\"Calls at routers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Calls that wait at edges, and calls that edges and routers have sent.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":6,\"y\":92},\"id\":41,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_edge_handler_waiting{fleet=~\\\"$fleet\\\",method!=\\\"history\\\"})\",\"legendFormat\":\"waiting at edges\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_edge_handler_in_flight{fleet=~\\\"$fleet\\\",method!=\\\"history\\\"})\",\"legendFormat\":\"sent by edges\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_router_handler_in_flight{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"sent by routers\",\"refId\":\"C\"}],\"title\":\"Calls in progress\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The longest time for which a client has been in the queue of a handler.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":12,\"y\":92},\"id\":42,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (target) (skein_router_handler_wait_seconds{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"{{target}}\",\"refId\":\"A\"}],\"title\":\"Wait for handlers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Log lines that were not written and spans that were not exported, per second and by reason.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":6,\"x\":18,\"y\":92},\"id\":43,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_log_dropped_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"lines: {{reason}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_spans_dropped_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"spans: {{reason}}\",\"refId\":\"B\"}],\"title\":\"Dropped log lines and spans\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":100},\"id\":44,\"panels\":[],\"title\":\"Histories\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Joins and subscriptions with a cursor per second. After a gap, the client or backend has to reload.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":101},\"id\":45,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (result) (rate(skein_edge_resumes_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"clients: {{result}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (result) (rate(skein_router_resumes_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"backends: {{result}}\",\"refId\":\"B\"}],\"title\":\"Resumes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Publishes whose key was already in the history, and reads of messages that an edge had missed.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":101},\"id\":46,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_router_repetitions_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"repeated publishes\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_edge_history_repairs_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"repairs\",\"refId\":\"B\"}],\"title\":\"Repetitions and repairs\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Histories that began or were lost, and messages that were removed early because of history_memory.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":101},\"id\":47,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_router_history_epochs_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"new histories\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_router_history_lost_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"lost histories\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_router_history_evicted_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"evicted messages\",\"refId\":\"C\"}],\"title\":\"Causes of gaps\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Histories in the memory of each router.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":109},\"id\":48,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (fleet, instance) (skein_router_histories{fleet=~\\\"$fleet\\\"})\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(sum by (fleet, instance) (skein_router_histories{fleet=~\\\"$fleet\\\"}), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"Topics with a history\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Bytes by router. The limit is history_memory.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":109},\"id\":49,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (fleet, instance) (skein_router_history_bytes{fleet=~\\\"$fleet\\\"})\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(sum by (fleet, instance) (skein_router_history_bytes{fleet=~\\\"$fleet\\\"}), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"Memory of histories\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"1 while a router can use Redis for histories.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":109},\"id\":50,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"min by (fleet, instance) (skein_router_history_available{fleet=~\\\"$fleet\\\"})\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(min by (fleet, instance) (skein_router_history_available{fleet=~\\\"$fleet\\\"}), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"History store\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":117},\"id\":51,\"panels\":[],\"title\":\"Outbox\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Waiting and invalid rows. All readers report the same table.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":118},\"id\":52,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (state) (skein_outbox_rows{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"{{state}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"min(skein_outbox_database_up{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"1 if all readers can read it\",\"refId\":\"B\"}],\"title\":\"Rows in the table\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Time since the oldest waiting row was inserted.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":118},\"id\":53,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max(skein_outbox_oldest_row_age_seconds{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"age\",\"refId\":\"A\"}],\"title\":\"Age of the oldest row\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Rows per second that routers accepted, and attempts that failed.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":118},\"id\":54,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_outbox_published_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"published\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_outbox_failures_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"failed\",\"refId\":\"B\"}],\"title\":\"Published rows\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":126},\"id\":55,\"panels\":[],\"title\":\"Keys and configuration\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Tokens per second, by outcome. After a rotation, unknown_key counts the clients with a removed key.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":127},\"id\":56,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_token_verifications_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Token checks\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Keys by edge, and the failures to read them again in the last five minutes.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":127},\"id\":57,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (fleet, instance) (skein_token_keys{fleet=~\\\"$fleet\\\"})\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(sum by (fleet, instance) (skein_token_keys{fleet=~\\\"$fleet\\\"}), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (increase(skein_token_refresh_failures_total{fleet=~\\\"$fleet\\\"}[5m]))\",\"legendFormat\":\"failed: {{reason}}\",\"refId\":\"B\"}],\"title\":\"Token keys\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Time since each edge fetched its keys.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":127},\"id\":58,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (fleet, instance) (skein_token_jwks_age_seconds{fleet=~\\\"$fleet\\\"})\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(max by (fleet, instance) (skein_token_jwks_age_seconds{fleet=~\\\"$fleet\\\"}), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"Age of the JWKS\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Time until the first certificate of each file expires.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":135},\"id\":59,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"min by (file) (skein_tls_certificate_expiry_seconds{fleet=~\\\"$fleet\\\"}) - time()\",\"legendFormat\":\"{{file}}\",\"refId\":\"A\"}],\"title\":\"Certificates\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Reloads of the configuration in the last five minutes, by result.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":135},\"id\":60,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (result) (increase(skein_config_reloads_total{fleet=~\\\"$fleet\\\"}[5m]))\",\"legendFormat\":\"{{result}}\",\"refId\":\"A\"}],\"title\":\"Reloads\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Processes that have rejected their file, that need a restart, or that differ from most others.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":135},\"id\":61,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(1 - skein_config_valid{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"rejected their file\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_config_restart_needed{fleet=~\\\"$fleet\\\"} \\u003e bool 0)\",\"legendFormat\":\"need a restart\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(max by (process) (skein_fleet_rule_differences{fleet=~\\\"$fleet\\\"}) \\u003e bool 0)\",\"legendFormat\":\"differ\",\"refId\":\"C\"}],\"title\":\"Processes with other settings\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":143},\"id\":62,\"panels\":[],\"title\":\"Presence and events\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Entries and topics at presence instances.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":144},\"id\":63,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_presence_presences{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"presences\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_presence_moving{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"of clients that move\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(skein_presence_topics{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"topics\",\"refId\":\"C\"}],\"title\":\"Presences\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Updates to edges and events to clients per second.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":144},\"id\":64,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_presence_updates_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"to edges\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (event) (rate(skein_edge_presences_sent_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{event}}\",\"refId\":\"B\"}],\"title\":\"Changes of presences\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Rejected entries and load reports, and streams that were too slow.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":144},\"id\":65,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_edge_presences_refused_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"edge: {{reason}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_presence_presences_refused_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"instance: {{reason}}\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_presence_refused_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"report: {{reason}}\",\"refId\":\"C\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_edge_presences_slow_streams_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"slow instance\",\"refId\":\"D\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (client) (rate(skein_presence_slow_streams_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"slow {{client}}\",\"refId\":\"E\"}],\"title\":\"Presence errors\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Average time until a presence instance has the entries of a topic from all edges.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ms\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":152},\"id\":66,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_presence_sync_time_milliseconds_total{fleet=~\\\"$fleet\\\"}[$__rate_interval])) / sum(rate(skein_presence_synced_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"average\",\"refId\":\"A\"}],\"title\":\"Time to sync a topic\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Events per second that the backend has acknowledged, or that were skipped because of a limit.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":152},\"id\":67,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_presence_events_delivered_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"delivered\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_presence_events_skipped_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"skipped: {{reason}}\",\"refId\":\"B\"}],\"title\":\"Events for backends\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Events that the backend has not acknowledged yet.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":152},\"id\":68,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (fleet, instance) (skein_presence_events_queued{fleet=~\\\"$fleet\\\"})\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(sum by (fleet, instance) (skein_presence_events_queued{fleet=~\\\"$fleet\\\"}), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"Waiting events\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":160},\"id\":69,\"panels\":[],\"title\":\"Rebalancing\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Moves that are needed to balance the fleet, and moves per second.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":161},\"id\":70,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max(skein_rebalance_planned{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"needed\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_rebalance_moves_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"per second\",\"refId\":\"B\"}],\"title\":\"Planned moves\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The phase of the planner, and the gates that stop its moves.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":161},\"id\":71,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (phase) (skein_rebalance_phase{fleet=~\\\"$fleet\\\"}) == 1\",\"legendFormat\":\"{{phase}}\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (gate) (skein_rebalance_gate{fleet=~\\\"$fleet\\\"}) == 1\",\"legendFormat\":\"stopped by {{gate}}\",\"refId\":\"B\"}],\"title\":\"Planner\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Costs written to pods and failures per second, and edges without a pod.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":161},\"id\":72,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_presence_kubernetes_written_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"written\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (reason) (rate(skein_presence_kubernetes_failures_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"failed: {{reason}}\",\"refId\":\"B\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max(skein_presence_kubernetes_unmatched{fleet=~\\\"$fleet\\\"})\",\"legendFormat\":\"edges without a pod\",\"refId\":\"C\"}],\"title\":\"Pod deletion costs\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":169},\"id\":73,\"panels\":[],\"title\":\"Sites\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Messages per second to and from other sites.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":170},\"id\":74,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum by (direction) (rate(skein_site_messages_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{direction}}\",\"refId\":\"A\"}],\"title\":\"Messages between sites\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Time from another site to this one, by the clocks of both.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":170},\"id\":75,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"max by (fleet, instance) (skein_site_delay_seconds{fleet=~\\\"$fleet\\\"})\\n  * on (fleet, instance) group_left (service_instance_id) topk by (fleet, instance) (1, target_info{service_instance_id!=\\\"\\\"})\\nor on (fleet, instance) label_replace(max by (fleet, instance) (skein_site_delay_seconds{fleet=~\\\"$fleet\\\"}), \\\"service_instance_id\\\", \\\"$1\\\", \\\"instance\\\", \\\"(.*)\\\")\",\"legendFormat\":\"{{service_instance_id}}\",\"refId\":\"A\"}],\"title\":\"Delay between sites\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Messages that were not sent, and times when messages of other sites may have been lost.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10,\"showPoints\":\"never\"},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":170},\"id\":76,\"options\":{\"legend\":{\"displayMode\":\"list\",\"placement\":\"bottom\"},\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_site_dropped_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"not sent\",\"refId\":\"A\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"expr\":\"sum(rate(skein_site_interruptions_total{fleet=~\\\"$fleet\\\"}[$__rate_interval]))\",\"legendFormat\":\"interruptions\",\"refId\":\"B\"}],\"title\":\"Losses between sites\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"skein\"],\"templating\":{\"list\":[{\"current\":{},\"hide\":0,\"label\":\"Prometheus\",\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"},{\"allValue\":\".*\",\"current\":{\"text\":\"All\",\"value\":\"$__all\"},\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"hide\":0,\"includeAll\":true,\"label\":\"Fleet\",\"name\":\"fleet\",\"query\":\"label_values(skein_socket_connections, fleet)\",\"refresh\":2,\"sort\":1,\"type\":\"query\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"timezone\":\"browser\",\"title\":\"Skein\",\"uid\":\"skein\",\"version\":1}"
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
  # Alerts for fleets. Scrape /metrics of every process, with the jobs skein-edge, skein-router and
  # skein-presence (prometheus.yaml). If one Prometheus scrapes several fleets, give the processes of
  # each one another label "fleet".
  #
  # The comment above each alert becomes its section of docs/runbook.md, so its links begin in docs/.
  groups:
    - name: skein
      rules:
        # **Means.** Prometheus cannot reach a process. If the process has ended, the others of its service have taken over its
        # work.
        #
        # **Check.** Request `/healthz` on its admin port. If it responds, the fault is between Prometheus and the process.
        # Otherwise read the end of its log, and the kernel's log for an out-of-memory kill.
        #
        # **Fix.** Restart the process. If it ran out of memory, [give it more](sizing.md#memory).
        - alert: SkeinProcessDown
          expr: up{job=~"skein-.*"} == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.job }} {{ $labels.instance }} is unreachable"
            runbook_url: docs/runbook.md#skeinprocessdown
  
        # **Means.** A service has fewer than two processes, so the next failure interrupts clients. The alert also fires if a
        # whole service has vanished from Prometheus's targets within the last day.
        #
        # **Check.** Read the metric `up` for this service. In Kubernetes, `kubectl describe pod` shows why a pod does not start.
        #
        # **Fix.** Run at least two processes, on different machines. If you run a single presence instance on purpose, exclude it
        # from the alert.
        - alert: SkeinTooFewProcesses
          # The second part finds jobs that service discovery does not list any more.
          expr: |
            (count by (fleet, job) (up{job=~"skein-.*"} == 1)
              or 0 * count by (fleet, job) (last_over_time(up{job=~"skein-.*"}[1d]))) < 2
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "only {{ $value }} processes of {{ $labels.job }} run: the next failure interrupts clients"
            runbook_url: docs/runbook.md#skeintoofewprocesses
  
        # **Means.** The edge is still starting, or reaches no router. Its channels fail, and load balancers send it no new clients.
        #
        # **Check.** `skein members` must show ready routers. The edge's log has the address that it cannot reach.
        #
        # **Fix.** Start the routers, or correct `routers` of the edge. If they run, see
        # [SkeinRouterUnreachable](#skeinrouterunreachable).
        - alert: SkeinEdgeNotReady
          expr: skein_edge_uplink_ready == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot reach any router that owns topics"
            runbook_url: docs/runbook.md#skeinedgenotready
  
        # **Means.** An edge has not reached one of the routers for 5 s. For the clients of this edge, the topics of that router
        # fail. Other topics work.
        #
        # **Check.** `skein doctor` names the router and its address. Try to connect to this address from the edge's machine.
        # If connections open and then stall, check the MTU. A tunnel such as WireGuard can drop large packets while small ones
        # pass, so the MTU of the containers' network must not exceed that of the tunnel.
        #
        # **Fix.** Repair the network. If the address is wrong, set `grpc_advertise` of the router. Until then, stop the router,
        # so that other routers take over its topics.
        - alert: SkeinRouterUnreachable
          expr: skein_edge_uplink_unreachable == 1
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot reach router {{ $labels.router }}"
            runbook_url: docs/runbook.md#skeinrouterunreachable
  
        # **Means.** An edge has over 90% of the connections that it can have, or it already rejects new clients. Connected
        # clients notice nothing.
        #
        # **Check.** The edge's `/readyz` and the metric `skein_socket_refusals_total` name the limit that it has reached.
        #
        # **Fix.** Add edges. If the edge has memory to spare, you can raise `max_connections` and its limit of file descriptors
        # instead. Restart it only if the other edges have room for its clients.
        - alert: SkeinEdgeFull
          expr: |
            max by (fleet, instance) (skein_socket_accepted / skein_socket_accepted_limit) > 0.9
              or sum by (fleet, instance) (rate(skein_socket_refusals_total{reason="full"}[5m])) > 1
          for: 2m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} has little or no capacity for new clients"
            runbook_url: docs/runbook.md#skeinedgefull
  
        # **Means.** No load balancer reads the weight of this edge, so it probably receives no clients.
        #
        # **Check.** HAProxy must list the edge, and reach its ports 4001 and 4002.
        #
        # **Fix.** Add the edge to [HAProxy](../deploy/haproxy). If HAProxy finds its edges by the DNS name in `EDGES`, the edge
        # needs a record there, and HAProxy needs a free slot in its `server-template`.
        - alert: SkeinEdgeNotPolled
          expr: |
            increase(skein_edge_agent_checks_total[5m]) == 0
              and on (fleet) sum by (fleet) (increase(skein_edge_agent_checks_total[5m])) > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "no load balancer reads the weight of {{ $labels.instance }}, so it may get no clients"
            runbook_url: docs/runbook.md#skeinedgenotpolled
  
        # **Means.** The routers of an edge disagree about which routers are ready, usually because some cannot reach each other.
        # They send more traffic than necessary, and publishes fail if their topic has no owner.
        #
        # **Check.** `skein members` shows the view of each router, so you can see which one differs. The metric
        # `skein_cluster_members` shows how many members each one knows.
        #
        # **Fix.** Allow both UDP and TCP on the gossip port, between all routers. If a router knows no others, restart it with
        # the same `join` list as the rest.
        - alert: SkeinViewsDisagree
          expr: skein_edge_uplink_view_agreeing < skein_edge_uplink_routers
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "routers of {{ $labels.instance }} disagree about the ready routers"
            runbook_url: docs/runbook.md#skeinviewsdisagree
  
        # **Means.** Routers report different numbers of ready routers. This also happens if Prometheus reads only some routers,
        # and one of them stays in the state `joining` or `leaving`.
        #
        # **Check.** Compare `skein_router_view_routers` of all routers, and read their states in `skein members`.
        #
        # **Fix.** If an update has stalled, complete it or undo it. Otherwise see [SkeinViewsDisagree](#skeinviewsdisagree).
        - alert: SkeinRouterViewsDiffer
          expr: max by (fleet) (skein_router_view_routers) != min by (fleet) (skein_router_view_routers)
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "routers report different numbers of ready routers"
            runbook_url: docs/runbook.md#skeinrouterviewsdiffer
  
        # **Means.** A router drops deliveries or rejects publishes. The label `reason` says why:
        #
        # | reason | cause |
        # |---|---|
        # | `congested` | Edges or the bridge are overloaded, so the router rejects publishes. No accepted message is lost. |
        # | `edge_queue_full`, `peer_queue_full`, `subscriber_queue_full` | An edge, another router or a backend reads too slowly, and the router drops messages for it. |
        # | `buffer_full`, `no_owner` | The owner of a topic is not reachable. See [SkeinViewsDisagree](#skeinviewsdisagree). |
        #
        # **Check.** `skein_router_queue_bytes` shows which queue is full. Check the CPU and the network of its receiver.
        #
        # **Fix.** Add edges or routers. If the load comes in short bursts, raise `edge_bytes` and `peer_bytes`.
        - alert: SkeinRouterDrops
          expr: sum by (fleet, instance, reason) (rate(skein_router_drops_total[5m])) > 1
          for: 2m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} drops or rejects more than one message per second: {{ $labels.reason }}"
            runbook_url: docs/runbook.md#skeinrouterdrops
  
        # **Means.** More than 1% of the pushes at an edge receive an error, because the edge cannot publish them.
        #
        # **Check.** `skein_edge_uplink_publishes_total` shows the reasons, and `skein top` shows the busiest topics.
        #
        # **Fix.** For `unavailable`, [repair the connection](#skeinrouterunreachable) to the router. For `overloaded`, check
        # whether routers [drop messages](#skeinrouterdrops). Then add routers, or raise `uplink_bytes` if the load comes in
        # bursts.
        - alert: SkeinPublishesFail
          expr: |
            sum by (fleet, instance) (rate(skein_edge_uplink_publishes_total{reason!="accepted"}[5m]))
              > 0.1 + 0.01 * sum by (fleet, instance) (rate(skein_edge_uplink_publishes_total[5m]))
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "more than 1 % of the pushes at {{ $labels.instance }} fail"
            runbook_url: docs/runbook.md#skeinpublishesfail
  
        # **Means.** One message in 100 needs over 500 ms to reach an edge. This time is measured with the clocks of two machines,
        # so a wrong clock has the same effect.
        #
        # **Check.** First check the clocks with `chronyc tracking`. Then [trace a topic](traces.md#trace-a-message) to see which
        # step is slow. If all edges are slow, check the routers: their CPU, `skein_router_queue_bytes` and
        # `skein_router_buffered_total`.
        #
        # **Fix.** Synchronize the clocks, or add processes of the service that is busy.
        - alert: SkeinDeliverySlow
          expr: |
            histogram_quantile(0.99, sum by (fleet, instance, le) (rate(skein_edge_delivery_duration_seconds_bucket[5m]))) > 0.5
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "1 % of the messages need more than 500 ms to reach {{ $labels.instance }}"
            runbook_url: docs/runbook.md#skeindeliveryslow
  
        # **Means.** Every second, the edge closes over 0.1% of its sockets, because their clients read too slowly.
        #
        # **Check.** `skein top` shows whether a topic has unusually many messages. If `skein_socket_write_stalls_total` grows
        # quickly, the edge's own network may be saturated.
        #
        # **Fix.** Send fewer or smaller messages, or add edges. If clients only pause briefly, raise `outbox_bytes`.
        # [Slow clients](limits.md#slow-clients) has the details.
        - alert: SkeinSlowClients
          expr: |
            sum by (fleet, instance) (rate(skein_socket_closes_total{reason="slow"}[5m]))
              > 0.1 + 0.001 * sum by (fleet, instance) (skein_socket_connections)
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} closes many clients that read too slowly"
            runbook_url: docs/runbook.md#skeinslowclients
  
        # **Means.** Over 16 MiB of messages wait in a router for one receiver. If the queue keeps growing, the router will drop
        # messages.
        #
        # **Check.** The label `to` names the receiver. Check its CPU and its network. For an edge,
        # `skein_edge_uplink_deliveries_total` shows whether it still reads.
        #
        # **Fix.** Restart an edge that no longer reads. If it reads but cannot keep up, add edges.
        - alert: SkeinQueuesGrow
          expr: min_over_time(skein_router_queue_bytes[2m]) > 16777216
          for: 1m
          labels: {severity: ticket}
          annotations:
            summary: "more than 16 MiB are queued in {{ $labels.instance }} for an {{ $labels.to }}"
            runbook_url: docs/runbook.md#skeinqueuesgrow
  
        # **Means.** A handler works, but for minutes it has received more calls than it can serve. Routers keep the surplus away
        # from your backend, so its pages stay fast. New clients wait for their channels, and some receive `overloaded` and try
        # again.
        #
        # **Check.** The dashboard and `skein doctor` show the handler's open calls, its queue and its busiest tenants. Grafana has
        # the same figures over time.
        #
        # | you see | cause | fix |
        # |---|---|---|
        # | Mostly connects and joins wait, after a crash or a deployment. | Many clients return at once. | Wait: the queue ends by itself. [Calculate how long that takes](sizing.md#what-a-deployment-costs-your-backend). |
        # | One tenant or user makes most calls. | Its clients flood the handler. Others still get their turn. | Contact this tenant, or lower `pushes_per_second`. |
        # | Calls take longer than usual. | The backend has become slower, or has lost instances. | Look at its database and its latest change. |
        # | Your backend has idle workers. | `handler_calls` is too low. | [Raise it](reference/handler-calls.md#concurrency-limit) on the routers. |
        # | Calls take longer the more of them are open, and doctor notes `handler-queues`. | `handler_calls` is too high, so calls queue inside your backend. | Lower it to your workers, divided by the number of routers. |
        #
        # **Fix.** If the load is normal, add workers to your backend, or let [tokens](tokens.md) decide about connects and joins.
        # Tokens need no calls, so they also make deployments free for your backend. Without idle workers, a
        # higher `handler_calls` only moves the queue into your backend.
        - alert: SkeinHandlerSaturated
          expr: |
            max by (fleet, target) (avg_over_time(skein_router_handler_saturated[2m])) > 0.5
              unless max by (fleet, target) (skein_router_handler_broken) == 1
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "the handler {{ $labels.target }} works, but gets more calls than it can serve"
            runbook_url: docs/runbook.md#skeinhandlersaturated
  
        # **Means.** More than 5% of the calls to the handler of a namespace fail, so clients cannot join or push there. The
        # handler is broken, not just [saturated](#skeinhandlersaturated).
        #
        # **Check.** `skein_edge_handler_calls_total` shows how the calls end, and `skein_router_handler_duration_seconds` how
        # long they take. `skein doctor` reports `handler-down` while the handler is unreachable, or most of its calls fail or
        # time out. Otherwise it reports `handler-crashes` if the handler has returned an error or an invalid response in the last
        # two minutes.
        #
        # **Fix.** For `unconfigured`, give routers and edges the same `namespaces`. For `timeout`, find out why the backend
        # hangs; if it is just slow, raise the `timeout` of the namespace. For `overloaded`, the calls at an edge exceed its
        # `handler_wait_bytes`, so look for large joins or pushes. Otherwise repair the backend.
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
  
        # **Means.** A router cannot use Redis. In topics with a history, publishes fail with `unavailable`, and clients cannot
        # resume. Other topics work. If other routers still reach Redis, this one gives up its topics to them, and clients are
        # no longer affected. `skein doctor` then reports `router-standby`.
        #
        # **Check.** `skein doctor` shows whether Redis is unreachable, read-only or full, or has fewer replicas than `history_wait`.
        #
        # **Fix.** Repair Redis, its replicas, or this router's connection to it. Routers reconnect within seconds, and need no restart.
        - alert: SkeinHistoryStoreDown
          expr: max_over_time(skein_router_history_available[1m]) == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot use the history store: publishes to topics with a history can fail"
            runbook_url: docs/runbook.md#skeinhistorystoredown
  
        # **Means.** For ten minutes, many clients have returned with a cursor that the history no longer reaches. They receive
        # `recovered: false`, and refetch their state from your app.
        #
        # **Check.** Open the panel "Causes of gaps" in Grafana. Evicted messages mean that the histories have reached
        # `history_memory`. New or lost histories follow crashes of routers. If it shows neither, clients are away for longer than
        # the history of their namespace lasts.
        #
        # **Fix.** Raise `history_memory`, keep the histories in [Redis](redis.md), or raise `size`, `bytes` and `ttl` of the
        # [history](never-miss-a-message.md).
        - alert: SkeinResumesFail
          # Some gaps are normal, because some clients are away for longer than a history lasts.
          expr: |
            sum by (fleet) (rate(skein_edge_resumes_total{result="gap"}[5m]))
              > 0.1 + 0.25 * sum by (fleet) (rate(skein_edge_resumes_total[5m]))
          for: 10m
          labels: {severity: ticket}
          annotations:
            summary: "more than 25 % of the clients that resume have lost messages, and reload"
            runbook_url: docs/runbook.md#skeinresumesfail
  
        # **Means.** A presence instance has reached a limit for [events](events.md#delivery), so some changes of users and topics
        # have caused no event.
        #
        # **Check.** With `queue_full`, `skein doctor` says why the backend does not acknowledge events. With `keys_full`, the
        # instance follows too many users and topics.
        #
        # **Fix.** Restore the backend, or add presence instances. Then compare the backend's list of online users with
        # [Skein's](backends.md#online-users).
        - alert: SkeinEventsSkipped
          expr: sum by (fleet, reason) (increase(skein_presence_events_skipped_total[10m])) > 0
          labels: {severity: ticket}
          annotations:
            summary: "the backend does not receive all events about users and topics: {{ $labels.reason }}"
            runbook_url: docs/runbook.md#skeineventsskipped
  
        # **Means.** An edge has failed to fetch the JWKS repeatedly for 30 minutes. It rejects the tokens of a new token key, and
        # still accepts those of a removed one.
        #
        # **Check.** The log of the edge has the error. Request the URL of the JWKS from the edge's machine.
        #
        # **Fix.** Restore the identity provider, or the network path to it. The edge tries again by itself.
        - alert: SkeinTokenKeysStale
          expr: increase(skein_token_refresh_failures_total{reason="jwks"}[20m]) > 0
          for: 30m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} cannot fetch the JWKS, and checks tokens with its earlier keys"
            runbook_url: docs/runbook.md#skeintokenkeysstale
  
        # **Means.** This site cannot use the bridge, so it receives no messages and no online users from other sites. Its own
        # clients still reach each other.
        #
        # **Check.** `skein doctor` shows the error of the Redis server in `bridge`.
        #
        # **Fix.** Repair this server, or the network to it.
        - alert: SkeinSiteCutOff
          expr: max_over_time(skein_site_connected[1m]) == 0
          for: 1m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} cannot reach the other sites"
            runbook_url: docs/runbook.md#skeinsitecutoff
  
        # **Means.** The traffic between sites exceeds 500 Mbit/s. If the network of the Redis server is saturated, it delays or
        # drops messages.
        #
        # **Check.** Add up the traffic of all sites, and compare it with the bandwidth of this server. `skein_site_delay_seconds`
        # shows whether messages are already late.
        #
        # **Fix.** Use a Redis cluster, which spreads the traffic over several servers. If your network is faster than 1 Gbit/s,
        # raise the threshold of the alert instead.
        - alert: SkeinBridgeTrafficHigh
          # Half of 1 Gbit/s. Adjust it to the network of your Redis servers.
          expr: sum by (fleet, direction) (rate(skein_site_bytes_total[5m])) * 8 > 500e6
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $value | humanize }}bit/s are {{ $labels.direction }} through the bridge between sites"
            runbook_url: docs/runbook.md#skeinbridgetraffichigh
  
        # **Means.** A process has reported more than three failed members in ten minutes. Each time a router fails or returns,
        # its topics move.
        #
        # **Check.** Look for processes that restart. If there are none, `skein_cluster_health` is high on the members that lack
        # CPU time or lose packets.
        #
        # **Fix.** Give these members more CPU, or repair the network.
        - alert: SkeinGossipFlaps
          expr: increase(skein_cluster_changes_total{kind="failed"}[10m]) > 3
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} reported more than three failed members in ten minutes"
            runbook_url: docs/runbook.md#skeingossipflaps
  
        # **Means.** A member often gets no response when it probes the others. It assumes that the fault is its own, and so takes
        # longer to report failed members.
        #
        # **Check.** On its machine, look for high load, CPU steal time, and lost or blocked UDP packets.
        #
        # **Fix.** Repair the cause, or move the process to another machine.
        - alert: SkeinGossipUnhealthy
          expr: min_over_time(skein_cluster_health[2m]) > 0
          for: 3m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} has an unreliable network connection"
            runbook_url: docs/runbook.md#skeingossipunhealthy
  
        # **Means.** An edge receives no plan from a presence instance, so its connections are not rebalanced. Messages are not
        # affected. If no presence instance runs, presence lists also miss the joins and leaves at other edges. They correct
        # themselves when an instance is back.
        #
        # **Check.** `skein members` must show a ready presence instance, and `skein rebalance status` must list the edge. A pause
        # of rebalancing does not cause this alert.
        #
        # **Fix.** Start a presence instance, or let the edge reach its gRPC port.
        - alert: SkeinNobodyPlans
          expr: skein_edge_hints_followed == 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} has no planner: connections are not rebalanced"
            runbook_url: docs/runbook.md#skeinnobodyplans
  
        # **Means.** A certificate expires within 7 days. After that, new connections fail.
        #
        # **Check.** Find out why it was not renewed. Read the log of your renewal job, or run `kubectl describe certificate` if
        # you use cert-manager.
        #
        # **Fix.** [Renew the certificate](rotate-secrets.md#certificates). Processes use the new file without a restart.
        - alert: SkeinCertificateExpires
          expr: skein_tls_certificate_expiry_seconds - time() < 7 * 86400
          for: 1h
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.file }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
            runbook_url: docs/runbook.md#skeincertificateexpires
  
        # **Means.** Clients do not receive committed rows of the [outbox](outbox.md). The rows are not lost.
        #
        # **Check.** Read `/readyz` and the log of a reader, and run
        # `SELECT topic, error FROM skein.skein_outbox WHERE retry_at IS NOT NULL`. This query finds transactions that have locked
        # a row, or that keep a snapshot open:
        # `SELECT pid, xact_start, query FROM pg_stat_activity WHERE backend_xmin IS NOT NULL OR backend_xid IS NOT NULL ORDER BY xact_start`.
        #
        # **Fix.** Restore the database or the routers, give the API key the topic, or end the transaction that has locked a row.
        # If the reader's log asks you to migrate the table, do that, because an open snapshot slows a table that is not migrated.
        # If none of these applies, the application inserts more rows than the reader can publish.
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
  
        # **Means.** The application has committed rows of the [outbox](outbox.md) that can never be published. Their topics have
        # continued without them, and clients do not know that.
        #
        # **Check.** Run `SELECT id, topic, error FROM skein.skein_outbox WHERE failed_at IS NOT NULL`.
        #
        # **Fix.** Remove the cause that `error` names, and then [correct or delete the rows](outbox.md#rows-that-fail).
        - alert: SkeinOutboxInvalidRows
          expr: max by (fleet, job) (skein_outbox_rows{state="invalid"}) > 0
          for: 1m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $value }} committed rows of {{ $labels.job }} are invalid, and no client has received them"
            runbook_url: docs/runbook.md#skeinoutboxinvalidrows
  
        # **Means.** A process has had other reloadable options than most others for five minutes. For example, one edge lets
        # everybody join a room that the other edges protect.
        #
        # **Check.** `skein doctor` lists the options that differ. Compare the file, the variables and the flags of the process
        # with those of another one; the minority can be the one that is right.
        #
        # **Fix.** Correct the file or the secret, and run `skein config reload`. A variable or a flag changes only with a
        # restart.
        - alert: SkeinRulesDiffer
          # Presence instances compare the processes. Kubernetes needs up to two minutes to update all pods.
          expr: max by (fleet, process, key) (max_over_time(skein_fleet_rule_differences[1m])) > 0
          for: 5m
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.process }} differs from the other processes in {{ $labels.key }}"
            runbook_url: docs/runbook.md#skeinrulesdiffer
  
        # **Means.** A process could not reload its file or a secret, and keeps its previous settings. If it stops now, it may not
        # start again.
        #
        # **Check.** `skein doctor` and the log of the process name the problem.
        #
        # **Fix.** Repair the file, and run `skein config reload`.
        - alert: SkeinConfigInvalid
          expr: skein_config_valid == 0
          for: 5m
          labels: {severity: page}
          annotations:
            summary: "{{ $labels.instance }} has rejected its configuration, and may not start again"
            runbook_url: docs/runbook.md#skeinconfiginvalid
  
        # **Means.** The file of a process has changed options that it cannot reload. It has used their previous values for an
        # hour.
        #
        # **Check.** `skein doctor` names the options.
        #
        # **Fix.** Restart the processes one at a time, or undo the change and run `skein config reload`.
        - alert: SkeinRestartNeeded
          expr: skein_config_restart_needed > 0
          for: 1h
          labels: {severity: ticket}
          annotations:
            summary: "{{ $labels.instance }} needs a restart for {{ $value }} of its changed options"
            runbook_url: docs/runbook.md#skeinrestartneeded
  
        # **Means.** A process has lost spans for 15 minutes, so traces are missing or incomplete. Messages and clients are not
        # affected.
        #
        # **Check.** `skein doctor` and `skein trace` quote the collector's error, and suggest a fix.
        #
        # **Fix.** Repair the collector, or correct the endpoint. For `queue_full`, [record fewer traces](traces.md#the-queue-of-spans).
        - alert: SkeinSpansLost
          expr: sum by (fleet, job, reason) (rate(skein_spans_dropped_total[10m])) > 0
          for: 15m
          labels: {severity: ticket}
          annotations:
            summary: "spans of {{ $labels.job }} do not reach the collector: {{ $labels.reason }}"
            runbook_url: docs/runbook.md#skeinspanslost
