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
