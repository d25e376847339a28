# promtool test rules deploy/observability/rules_test.yaml
rule_files: [rules.yaml]
evaluation_interval: 15s
tests:
  - name: faults
    interval: 15s
    input_series:
      - {series: 'up{job="skein-edge",instance="e1"}', values: '0x80'}
      - {series: 'up{job="other",instance="x"}', values: '0x80'}
      - {series: 'up{job="skein-router",instance="r1"}', values: '1x10 _x70'}   # service discovery lists no router any more
      - {series: 'up{job="skein-router",instance="r2"}', values: '1x10 _x70'}
      - {series: 'skein_edge_agent_checks_total{instance="e1"}', values: '0+15x80'}
      - {series: 'skein_edge_agent_checks_total{instance="e21"}', values: '0x80'}
      - {series: 'skein_tls_certificate_expiry_seconds{instance="e1",file="tls.crt"}', values: '90900x320'}
      - {series: 'skein_outbox_oldest_row_age_seconds{job="late",instance="o1"}', values: '0+15x80'}
      - {series: 'skein_outbox_rows{job="late",instance="o1",state="invalid"}', values: '0x20 2x60'}
      - {series: 'skein_outbox_rows{job="late",instance="o3",state="invalid"}', values: '0x20 2x60'}   # the same table
      - {series: 'skein_outbox_database_up{job="blind",instance="o2"}', values: '0x80'}
      - {series: 'skein_edge_uplink_ready{instance="e1"}', values: '0x80'}
      - {series: 'skein_edge_uplink_unreachable{instance="e1",router="r3"}', values: '1x80'}
      - {series: 'skein_socket_accepted{instance="e1"}', values: '950x80'}
      - {series: 'skein_socket_accepted_limit{instance="e1"}', values: '1000x80'}
      - {series: 'skein_edge_uplink_routers{instance="e1"}', values: '3x80'}
      - {series: 'skein_edge_uplink_view_agreeing{instance="e1"}', values: '2x80'}
      - {series: 'skein_router_view_routers{instance="r1"}', values: '3x80'}
      - {series: 'skein_router_view_routers{instance="r2"}', values: '2x80'}
      - {series: 'skein_router_drops_total{instance="r1",reason="edge_queue_full"}', values: '0+30x80'}
      - {series: 'skein_edge_uplink_publishes_total{instance="e1",reason="accepted"}', values: '0+90x80'}
      - {series: 'skein_edge_uplink_publishes_total{instance="e1",reason="unavailable"}', values: '0+10x80'}
      - {series: 'skein_edge_delivery_duration_seconds_bucket{instance="e1",le="0.5"}', values: '0+50x80'}
      - {series: 'skein_edge_delivery_duration_seconds_bucket{instance="e1",le="1"}', values: '0+100x80'}
      - {series: 'skein_edge_delivery_duration_seconds_bucket{instance="e1",le="+Inf"}', values: '0+100x80'}
      - {series: 'skein_socket_closes_total{instance="e1",reason="slow"}', values: '0+30x80'}
      - {series: 'skein_socket_connections{instance="e1"}', values: '1000x80'}
      - {series: 'skein_router_queue_bytes{instance="r1",to="edge"}', values: '20000000x80'}
      - {series: 'skein_edge_handler_calls_total{instance="e1",namespace="room:*",outcome="answered"}', values: '0+90x80'}
      - {series: 'skein_edge_handler_calls_total{instance="e1",namespace="room:*",outcome="timeout"}', values: '0+10x80'}
      - {series: 'skein_router_history_available{instance="r1"}', values: '0x80'}
      - {series: 'skein_site_connected{instance="r1"}', values: '0x80'}
      - {series: 'skein_site_bytes_total{instance="r1",direction="sent"}', values: '0+600000000x80'}
      - {series: 'skein_site_bytes_total{instance="r2",direction="sent"}', values: '0+600000000x80'}
      - {series: 'skein_cluster_changes_total{instance="r1",kind="failed"}', values: '0+1x80'}
      - {series: 'skein_cluster_health{instance="r1"}', values: '2x80'}
      - {series: 'skein_edge_hints_followed{instance="e1"}', values: '0x80'}
    alert_rule_test:
      - alertname: SkeinProcessDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, job: "skein-edge", instance: "e1"}
            exp_annotations: {summary: "skein-edge e1 is unreachable", runbook_url: "docs/runbook.md#skeinprocessdown"}
      - alertname: SkeinTooFewProcesses
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, job: "skein-edge"}
            exp_annotations: {summary: "only 0 processes of skein-edge run: the next failure interrupts clients", runbook_url: "docs/runbook.md#skeintoofewprocesses"}
          - exp_labels: {severity: page, job: "skein-router"}
            exp_annotations: {summary: "only 0 processes of skein-router run: the next failure interrupts clients", runbook_url: "docs/runbook.md#skeintoofewprocesses"}
      - alertname: SkeinEdgeNotPolled
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: "e21"}
            exp_annotations: {summary: "no load balancer reads the weight of e21, so it may get no clients", runbook_url: "docs/runbook.md#skeinedgenotpolled"}
      - alertname: SkeinCertificateExpires
        eval_time: 75m
        exp_alerts:
          - exp_labels: {severity: page, instance: "e1", file: "tls.crt"}
            exp_annotations: {summary: "tls.crt of e1 expires in 1d 0h 0m 0s", runbook_url: "docs/runbook.md#skeincertificateexpires"}
      - alertname: SkeinOutboxInvalidRows
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: ticket, job: late}
            exp_annotations: {summary: "2 committed rows of late are invalid, and no client has received them", runbook_url: "docs/runbook.md#skeinoutboxinvalidrows"}
      - alertname: SkeinOutboxStalls
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, job: late}
            exp_annotations: {summary: "rows of late have waited for more than a minute, or their table cannot be read", runbook_url: "docs/runbook.md#skeinoutboxstalls"}
          - exp_labels: {severity: page, job: blind}
            exp_annotations: {summary: "rows of blind have waited for more than a minute, or their table cannot be read", runbook_url: "docs/runbook.md#skeinoutboxstalls"}
      - alertname: SkeinHistoryStoreDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, instance: "r1"}
            exp_annotations: {summary: "r1 cannot use the history store: publishes to topics with a history can fail", runbook_url: "docs/runbook.md#skeinhistorystoredown"}
      - alertname: SkeinSiteCutOff
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, instance: "r1"}
            exp_annotations: {summary: "r1 cannot reach the other sites", runbook_url: "docs/runbook.md#skeinsitecutoff"}
      - alertname: SkeinBridgeTrafficHigh
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: ticket, direction: "sent"}
            exp_annotations: {summary: "640Mbit/s are sent through the bridge between sites", runbook_url: "docs/runbook.md#skeinbridgetraffichigh"}
      - alertname: SkeinEdgeNotReady
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, instance: "e1"}
            exp_annotations: {summary: "e1 cannot reach any router that owns topics", runbook_url: "docs/runbook.md#skeinedgenotready"}
      - alertname: SkeinRouterUnreachable
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, instance: "e1", router: "r3"}
            exp_annotations: {summary: "e1 cannot reach router r3", runbook_url: "docs/runbook.md#skeinrouterunreachable"}
      - alertname: SkeinEdgeFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, instance: "e1"}
            exp_annotations: {summary: "e1 has little or no capacity for new clients", runbook_url: "docs/runbook.md#skeinedgefull"}
      - alertname: SkeinViewsDisagree
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, instance: "e1"}
            exp_annotations: {summary: "routers of e1 disagree about the ready routers", runbook_url: "docs/runbook.md#skeinviewsdisagree"}
      - alertname: SkeinRouterViewsDiffer
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations: {summary: "routers report different numbers of ready routers", runbook_url: "docs/runbook.md#skeinrouterviewsdiffer"}
      - alertname: SkeinRouterDrops
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, instance: "r1", reason: "edge_queue_full"}
            exp_annotations: {summary: "r1 drops or rejects more than one message per second: edge_queue_full", runbook_url: "docs/runbook.md#skeinrouterdrops"}
      - alertname: SkeinPublishesFail
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, instance: "e1"}
            exp_annotations: {summary: "more than 1 % of the pushes at e1 fail", runbook_url: "docs/runbook.md#skeinpublishesfail"}
      - alertname: SkeinDeliverySlow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: "e1"}
            exp_annotations: {summary: "1 % of the messages need more than 500 ms to reach e1", runbook_url: "docs/runbook.md#skeindeliveryslow"}
      - alertname: SkeinSlowClients
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: "e1"}
            exp_annotations: {summary: "e1 closes many clients that read too slowly", runbook_url: "docs/runbook.md#skeinslowclients"}
      - alertname: SkeinQueuesGrow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: "r1", to: "edge"}
            exp_annotations: {summary: "more than 16 MiB are queued in r1 for an edge", runbook_url: "docs/runbook.md#skeinqueuesgrow"}
      - alertname: SkeinHandlerFails
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, instance: "e1", namespace: "room:*"}
            exp_annotations: {summary: "more than 5 % of the calls to the handler of room:* fail", runbook_url: "docs/runbook.md#skeinhandlerfails"}
      - alertname: SkeinGossipFlaps
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: "r1", kind: "failed"}
            exp_annotations: {summary: "r1 reported more than three failed members in ten minutes", runbook_url: "docs/runbook.md#skeingossipflaps"}
      - alertname: SkeinGossipUnhealthy
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: "r1"}
            exp_annotations: {summary: "r1 has an unreliable network connection", runbook_url: "docs/runbook.md#skeingossipunhealthy"}
      - alertname: SkeinNobodyPlans
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: "e1"}
            exp_annotations: {summary: "e1 has no planner: connections are not rebalanced", runbook_url: "docs/runbook.md#skeinnobodyplans"}
  - name: calm
    interval: 15s
    input_series:
      - {series: 'up{job="skein-edge",instance="e1"}', values: '1x80'}
      - {series: 'up{job="skein-edge",instance="e2"}', values: '1x80'}
      - {series: 'skein_edge_agent_checks_total{instance="e1"}', values: '0+15x80'}
      - {series: 'skein_edge_agent_checks_total{instance="e2"}', values: '0+15x80'}
      - {series: 'skein_tls_certificate_expiry_seconds{instance="e1",file="tls.crt"}', values: '864000x320'}
      - {series: 'skein_outbox_oldest_row_age_seconds{job="skein-outbox",instance="o1"}', values: '2x80'}
      - {series: 'skein_outbox_rows{job="skein-outbox",instance="o1",state="waiting"}', values: '50x80'}
      - {series: 'skein_outbox_rows{job="skein-outbox",instance="o1",state="invalid"}', values: '0x80'}
      - {series: 'skein_outbox_database_up{job="skein-outbox",instance="o1"}', values: '1x80'}
      - {series: 'skein_edge_uplink_ready{instance="e1"}', values: '1x80'}
      - {series: 'skein_edge_uplink_unreachable{instance="e1",router="r3"}', values: '0x80'}
      - {series: 'skein_edge_uplink_routers{instance="e1"}', values: '3x80'}
      - {series: 'skein_edge_uplink_view_agreeing{instance="e1"}', values: '3x80'}
      - {series: 'skein_router_view_routers{instance="r1"}', values: '3x80'}
      - {series: 'skein_router_view_routers{instance="r2"}', values: '3x80'}
      - {series: 'skein_router_view_routers{instance="x1",fleet="staging"}', values: '2x80'}
      - {series: 'skein_edge_agent_checks_total{instance="x2",fleet="staging"}', values: '0x80'}   # behind a load balancer that reads no weights
      - {series: 'skein_router_drops_total{instance="r1",reason="edge_queue_full"}', values: '7x55 8x25'}   # one message
      - {series: 'skein_socket_refusals_total{instance="e1",reason="full"}', values: '0x55 1x25'}
      - {series: 'skein_edge_uplink_publishes_total{instance="e1",reason="accepted"}', values: '0+90x80'}
      - {series: 'skein_edge_uplink_publishes_total{instance="e1",reason="unavailable"}', values: '10x80'}
      - {series: 'skein_edge_uplink_publishes_total{instance="e2",reason="unavailable"}', values: '0x55 1x25'}   # the only publish
      - {series: 'skein_edge_delivery_duration_seconds_bucket{instance="e1",le="0.5"}', values: '0+100x80'}
      - {series: 'skein_edge_delivery_duration_seconds_bucket{instance="e1",le="+Inf"}', values: '0+100x80'}
      - {series: 'skein_socket_closes_total{instance="e1",reason="slow"}', values: '3x80'}
      - {series: 'skein_socket_connections{instance="e1"}', values: '1000x80'}
      - {series: 'skein_socket_accepted{instance="e1"}', values: '1000x80'}
      - {series: 'skein_socket_accepted_limit{instance="e1"}', values: '1900x80'}
      - {series: 'skein_router_queue_bytes{instance="r1",to="edge"}', values: '0x80'}
      - {series: 'skein_edge_handler_calls_total{instance="e1",namespace="room:*",outcome="answered"}', values: '0+90x80'}
      - {series: 'skein_cluster_changes_total{instance="r1",kind="failed"}', values: '1x80'}
      - {series: 'skein_router_history_available{instance="r1"}', values: '1x40 0 1x40'}   # one failed check
      - {series: 'skein_site_connected{instance="r1"}', values: '1x40 0 1x40'}
      - {series: 'skein_site_bytes_total{instance="r1",direction="sent"}', values: '0+600000000x80'}
      - {series: 'skein_cluster_health{instance="r1"}', values: '0x80'}
      - {series: 'skein_edge_hints_followed{instance="e1"}', values: '1x80'}
    alert_rule_test:
      - {alertname: SkeinProcessDown, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinTooFewProcesses, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinEdgeNotPolled, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinCertificateExpires, eval_time: 75m, exp_alerts: []}
      - {alertname: SkeinOutboxInvalidRows, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinOutboxStalls, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinBridgeTrafficHigh, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinEdgeNotReady, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinRouterUnreachable, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinEdgeFull, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinViewsDisagree, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinRouterViewsDiffer, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinRouterDrops, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinPublishesFail, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinDeliverySlow, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinSlowClients, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinQueuesGrow, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinHandlerFails, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinHistoryStoreDown, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinSiteCutOff, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinGossipFlaps, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinGossipUnhealthy, eval_time: 15m, exp_alerts: []}
      - {alertname: SkeinNobodyPlans, eval_time: 15m, exp_alerts: []}
  - name: handlers
    interval: 15s
    input_series:
      - {series: 'skein_router_handler_saturated{fleet="busy",instance="r1",target="app"}', values: '1x30 0 1x50'}
      - {series: 'skein_router_handler_saturated{fleet="busy",instance="r2",target="app"}', values: '0x80'}
      - {series: 'skein_router_handler_broken{fleet="busy",instance="r1",target="app"}', values: '0x80'}
      - {series: 'skein_edge_handler_calls_total{fleet="busy",instance="e1",namespace="room:*",outcome="overloaded"}', values: '0+900x80'}
      - {series: 'skein_router_handler_saturated{fleet="broken",instance="r1",target="app"}', values: '1x80'}
      - {series: 'skein_router_handler_broken{fleet="broken",instance="r1",target="app"}', values: '1x80'}
      - {series: 'skein_edge_handler_calls_total{fleet="broken",instance="e1",namespace="room:*",outcome="timeout"}', values: '0+90x80'}
      - {series: 'skein_router_handler_saturated{fleet="crash of an edge",instance="r1",target="app"}', values: '0x40 1x6 0x34'}
      - {series: 'skein_edge_handler_calls_total{fleet="older routers",instance="e1",namespace="room:*",outcome="overloaded"}', values: '0+900x80'}
    alert_rule_test:
      - {alertname: SkeinHandlerSaturated, eval_time: 4m, exp_alerts: []}
      - alertname: SkeinHandlerSaturated
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: page, fleet: busy, target: app}
            exp_annotations: {summary: "the handler app works, but gets more calls than it can serve", runbook_url: "docs/runbook.md#skeinhandlersaturated"}
      - alertname: SkeinHandlerFails
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: page, fleet: broken, instance: e1, namespace: "room:*"}
            exp_annotations: {summary: "more than 5 % of the calls to the handler of room:* fail", runbook_url: "docs/runbook.md#skeinhandlerfails"}
          - exp_labels: {severity: page, fleet: older routers, instance: e1, namespace: "room:*"}
            exp_annotations: {summary: "more than 5 % of the calls to the handler of room:* fail", runbook_url: "docs/runbook.md#skeinhandlerfails"}
  - name: configurations
    interval: 15s
    input_series:
      - {series: 'skein_fleet_rule_differences{instance="p1",process="e1"}', values: '0x320'}
      - {series: 'skein_fleet_rule_differences{instance="p1",process="e2",key="check_origin"}', values: '1x8'}   # a ConfigMap spreads
      - {series: 'skein_fleet_rule_differences{instance="p1",process="e3",key="namespaces[\"room:*\"].join"}', values: '2x50 stale 2x268'}   # one call fails
      - {series: 'skein_fleet_rule_differences{instance="p2",process="e3",key="namespaces[\"room:*\"].join"}', values: '2x50 stale 2x268'}
      - {series: 'skein_config_valid{instance="e1"}', values: '1x320'}
      - {series: 'skein_config_valid{instance="e2"}', values: '1x54 0x7 1x257'}   # somebody repairs a mistake
      - {series: 'skein_config_valid{instance="e3"}', values: '0x320'}
      - {series: 'skein_config_restart_needed{instance="e1"}', values: '0x320'}
      - {series: 'skein_config_restart_needed{instance="e3"}', values: '2x320'}
    alert_rule_test:
      - {alertname: SkeinRulesDiffer, eval_time: 4m, exp_alerts: []}
      - {alertname: SkeinConfigInvalid, eval_time: 4m, exp_alerts: []}
      - {alertname: SkeinRestartNeeded, eval_time: 30m, exp_alerts: []}
      - alertname: SkeinRulesDiffer
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: ticket, process: e3, key: 'namespaces["room:*"].join'}
            exp_annotations: {summary: 'e3 differs from the other processes in namespaces["room:*"].join', runbook_url: "docs/runbook.md#skeinrulesdiffer"}
      - alertname: SkeinConfigInvalid
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, instance: e3}
            exp_annotations: {summary: "e3 has rejected its configuration, and may not start again", runbook_url: "docs/runbook.md#skeinconfiginvalid"}
      - alertname: SkeinRestartNeeded
        eval_time: 75m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: e3}
            exp_annotations: {summary: "e3 needs a restart for 2 of its changed options", runbook_url: "docs/runbook.md#skeinrestartneeded"}
  - name: resumes, events and keys
    interval: 15s
    input_series:
      - {series: 'skein_edge_resumes_total{fleet="short history",instance="e1",result="gap"}', values: '0+30x200'}
      - {series: 'skein_edge_resumes_total{fleet="short history",instance="e1",result="recovered"}', values: '0+30x200'}
      - {series: 'skein_edge_resumes_total{fleet="some sleep",instance="e1",result="gap"}', values: '0+30x200'}
      - {series: 'skein_edge_resumes_total{fleet="some sleep",instance="e1",result="recovered"}', values: '0+300x200'}
      - {series: 'skein_edge_resumes_total{fleet="crash of a router",instance="e1",result="gap"}', values: '0x50 9000x150'}
      - {series: 'skein_presence_events_skipped_total{instance="p1",reason="queue_full"}', values: '0x50 7x150'}
      - {series: 'skein_token_refresh_failures_total{instance="e1",reason="jwks"}', values: '0+1x200'}
      - {series: 'skein_token_refresh_failures_total{instance="e2",reason="jwks"}', values: '0x10 1x190'}   # one request fails
    alert_rule_test:
      - {alertname: SkeinResumesFail, eval_time: 5m, exp_alerts: []}
      - {alertname: SkeinEventsSkipped, eval_time: 5m, exp_alerts: []}
      - {alertname: SkeinTokenKeysStale, eval_time: 20m, exp_alerts: []}
      - alertname: SkeinResumesFail
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: ticket, fleet: short history}
            exp_annotations: {summary: "more than 25 % of the clients that resume have lost messages, and reload", runbook_url: "docs/runbook.md#skeinresumesfail"}
      - alertname: SkeinEventsSkipped
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: ticket, reason: queue_full}
            exp_annotations: {summary: "the backend does not receive all events about users and topics: queue_full", runbook_url: "docs/runbook.md#skeineventsskipped"}
      - alertname: SkeinTokenKeysStale
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: e1, reason: jwks}
            exp_annotations: {summary: "e1 cannot fetch the JWKS, and checks tokens with its earlier keys", runbook_url: "docs/runbook.md#skeintokenkeysstale"}
  - name: lost spans
    interval: 15s
    input_series:
      - {series: 'skein_spans_dropped_total{job="skein-edge",instance="e1",reason="export_failed"}', values: '0+3x100 300x100'}
      - {series: 'skein_spans_dropped_total{job="skein-router",instance="r1",reason="queue_full"}', values: '0x20 900x180'}   # one burst
    alert_rule_test:
      - {alertname: SkeinSpansLost, eval_time: 10m, exp_alerts: []}
      - alertname: SkeinSpansLost
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: ticket, job: skein-edge, reason: export_failed}
            exp_annotations: {summary: "spans of skein-edge do not reach the collector: export_failed", runbook_url: "docs/runbook.md#skeinspanslost"}
      - {alertname: SkeinSpansLost, eval_time: 40m, exp_alerts: []}
