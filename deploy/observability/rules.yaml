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
      - alert: SkeinEventsSkipped
        expr: sum by (fleet, reason) (increase(skein_presence_events_skipped_total[10m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "the backend does not receive all events about users and topics: {{ $labels.reason }}"
          runbook_url: docs/runbook.md#skeineventsskipped
      - alert: SkeinTokenKeysStale
        expr: increase(skein_token_refresh_failures_total{reason="jwks"}[20m]) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot fetch the JWKS, and checks tokens with its earlier keys"
          runbook_url: docs/runbook.md#skeintokenkeysstale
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
