# Envoy in front of Skein: WebSockets, long-poll, server-sent events and pages.
#
#   envoy -c envoy.yaml
#
# It needs Envoy 1.36 or later.
#
# Replace presence-1 and presence-2 with the addresses of your presence instances. Envoy
# receives the edges and their weights from them. Lines that begin with # and spaces are
# for TLS and API keys. README.md describes the settings.

node: {id: envoy-1, cluster: skein}

admin:
  address: {socket_address: {address: 127.0.0.1, port_value: 9901}}

overload_manager:
  resource_monitors:
    - name: envoy.resource_monitors.global_downstream_max_connections
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig
        max_active_downstream_connections: 5000   # each client needs two descriptors: ulimit -n must be more than twice this

static_resources:
  listeners:
    - name: clients
      address: {socket_address: {address: 0.0.0.0, port_value: 8080}}
      per_connection_buffer_limit_bytes: 32768   # the default of 1 MiB is too much for many sockets
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: clients
                use_remote_address: true         # replaces X-Forwarded-Proto, which clients could forge
                xff_num_trusted_hops: 0          # the number of proxies in front of Envoy, if clients cannot bypass them
                max_request_headers_kb: 60       # at least max-header-size of the edges
                upgrade_configs: [{upgrade_type: websocket}]
                request_headers_timeout: 10s     # protects against slowloris
                stream_idle_timeout: 3600s       # WebSockets; clients send a heartbeat every 30 s, and edges close idle ones
                common_http_protocol_options: {idle_timeout: 930s}   # longer than a proxy in front reuses idle connections
                # EventSource stops for good after any status but 200. So if no edge responds, it gets an
                # empty stream, and tries again.
                local_reply_config:
                  mappers:
                    - filter:
                        and_filter:
                          filters:
                            - header_filter: {header: {name: accept, string_match: {contains: text/event-stream}}}
                            - status_code_filter: {comparison: {op: GE, value: {default_value: 502, runtime_key: skein.retry_streams_from}}}
                      status_code: 200
                      body: {inline_string: "retry: 2000\n"}
                      body_format_override: {text_format_source: {inline_string: "%LOCAL_REPLY_BODY%"}, content_type: text/event-stream}
                      headers_to_add:
                        - header: {key: Access-Control-Allow-Origin, value: "%REQ(origin)%"}
                        - header: {key: Access-Control-Allow-Credentials, value: "true"}
                http_filters:
                  - name: envoy.filters.http.router
                    typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
                route_config:
                  virtual_hosts:
                    - name: edges
                      domains: ["*"]
                      request_headers_to_add:    # replaces the header, which clients could forge
                        - header: {key: X-Forwarded-For, value: "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"}
                          append_action: OVERWRITE_IF_EXISTS_OR_ADD
                      routes:
                        # If an edge is unreachable or stops, Envoy tries another one, so that no
                        # client is rejected. A push over long-poll is a POST, and is never repeated.
                        - match: {safe_regex: {regex: ".*/sse/?"}, headers: [{name: ":method", string_match: {exact: GET}}]}
                          route:
                            cluster: skein-edges
                            timeout: 0s          # a stream of server-sent events does not end
                            idle_timeout: 45s    # it has a heartbeat every 15 s, so this ends the streams of a lost edge
                            retry_policy:
                              retry_on: connect-failure,reset,retriable-status-codes
                              retriable_status_codes: [503]
                              num_retries: 5
                              host_selection_retry_max_attempts: 5
                              retry_host_predicate:
                                - name: envoy.retry_host_predicates.previous_hosts
                                  typed_config: {"@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate}
                        - match: {prefix: /, headers: [{name: ":method", string_match: {exact: GET}}]}
                          route:
                            cluster: skein-edges
                            timeout: 60s         # longer than a long-poll request, which takes up to 10 s; not for open WebSockets
                            retry_policy:
                              retry_on: connect-failure,reset,retriable-status-codes
                              retriable_status_codes: [503]
                              num_retries: 5
                              host_selection_retry_max_attempts: 5
                              retry_host_predicate:
                                - name: envoy.retry_host_predicates.previous_hosts
                                  typed_config: {"@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate}
                        - match: {prefix: /}
                          route:
                            cluster: skein-edges
                            timeout: 60s
                            retry_policy:
                              retry_on: connect-failure
                              num_retries: 5
                              host_selection_retry_max_attempts: 5
                              retry_host_predicate:
                                - name: envoy.retry_host_predicates.previous_hosts
                                  typed_config: {"@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate}

  clusters:
    - name: skein-edges
      type: EDS
      eds_cluster_config:
        service_name: skein-edges
        eds_config:
          resource_api_version: V3
          initial_fetch_timeout: 0s              # Envoy is not ready before it knows the edges
          api_config_source:
            api_type: GRPC
            transport_api_version: V3
            grpc_services:
              - envoy_grpc: {cluster_name: skein-presence}
#                initial_metadata: [{key: authorization, value: "Bearer KEY"}]   # an API key with the scope inspect, instead of a client certificate
      lb_policy: ROUND_ROBIN                     # applies the weights, and needs no connection counts
      common_lb_config:
        healthy_panic_threshold: {value: 0}      # otherwise, draining edges get clients if they are the majority
      connect_timeout: 2s
      per_connection_buffer_limit_bytes: 32768
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          common_http_protocol_options: {idle_timeout: 60s}   # shorter than http-idle-timeout of the edges
          explicit_http_config: {http_protocol_options: {}}
      circuit_breakers:                          # the defaults allow only 1024 sockets
        thresholds: [{max_connections: 1000000, max_requests: 1000000, max_pending_requests: 1000000, max_retries: 1000}]
      health_checks:
        - http_health_check: {path: /readyz}
          interval: 1s
          no_traffic_interval: 1s                # the default is 60 s
          timeout: 2s
          unhealthy_threshold: 2
          healthy_threshold: 1

    - name: skein-presence
      type: STRICT_DNS
      connect_timeout: 2s
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config:
            http2_protocol_options:
              connection_keepalive: {interval: 10s, timeout: 5s}   # notices an unreachable instance, and connects to another one
      load_assignment:
        cluster_name: skein-presence
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: presence-1, port_value: 6000}}}
              - endpoint: {address: {socket_address: {address: presence-2, port_value: 6000}}}
#      transport_socket:
#        name: envoy.transport_sockets.tls
#        typed_config:
#          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
#          sni: skein.internal
#          common_tls_context:
#            alpn_protocols: [h2]
#            tls_params: {tls_maximum_protocol_version: TLSv1_3}
#            tls_certificates: [{certificate_chain: {filename: certs/envoy-1.crt}, private_key: {filename: certs/envoy-1.key}}]
#            validation_context:
#              trusted_ca: {filename: certs/ca.crt}
#              match_typed_subject_alt_names: [{san_type: DNS, matcher: {exact: skein.internal}}]
