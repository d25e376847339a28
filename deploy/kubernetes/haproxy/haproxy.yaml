# Source: skein/templates/haproxy/haproxy.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: skein-haproxy
  labels: {app.kubernetes.io/name: skein-haproxy, app.kubernetes.io/part-of: skein}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: skein-haproxy}}
---
# Source: skein/templates/haproxy/haproxy.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein-haproxy
  labels: {app.kubernetes.io/name: skein-haproxy, app.kubernetes.io/part-of: skein}
data:
  http.cfg: |
    # HAProxy in front of Skein, in HTTP mode: WebSockets, long-poll, server-sent events and pages.
    #
    #   EDGE_1=10.0.0.1 EDGE_2=10.0.0.2 haproxy -W -f http.cfg
    #
    # It needs HAProxy 2.6 or later. README.md describes the variables and the settings.
    
    global
    	presetenv LISTEN :8080
    	presetenv STATS 127.0.0.1:8404
    	presetenv MAXCONN 5000
    	presetenv TRUSTED_HOPS 1
    	log stdout format raw local0
    .if streq("${MAXCONN}","auto")
    	fd-hard-limit 41000         # about 20,000 clients, or as many as a lower ulimit -n allows
    .else
    	maxconn "${MAXCONN}"        # each client needs two descriptors: ulimit -n must be more than twice this
    .endif
    	hard-stop-after 1h          # time that the old worker keeps its connections after a reload
    	# HAProxy reads all weights at its start, instead of one by one within a second.
    .if defined(EDGES)
    	max-spread-checks 200ms
    .else
    	max-spread-checks 1ms
    .endif
    	h2-workaround-bogus-websocket-clients   # with HTTP/2, each WebSocket still has its own connection
    	tune.bufsize 36864          # max-header-size of the edges (32 KiB), and room to add headers
    
    defaults
    	mode http
    	log global
    	# The format of "option httplog" without the query, which can contain a token.
    	log-format '%ci:%cp [%tr] %ft %b/%s %TR/%Tw/%Tc/%Tr/%Ta %ST %B %CC %CS %tsc %ac/%fc/%bc/%sc/%rc %sq/%bq "%HM %HP %HV"'
    	option dontlognull          # ignores health checks of a load balancer in front of this one
    
    	timeout connect 2s
    	timeout http-request 10s    # for all headers of a request; protects against slowloris
    	timeout http-keep-alive 930s # longer than a proxy in front reuses connections, shorter than http-idle-timeout of the edges
    	timeout client 930s         # also applies between requests
    	timeout server 60s          # longer than a long-poll request, which takes up to 10 s
    	timeout tunnel 1h           # WebSockets; clients send a heartbeat every 30 s, and edges close idle ones
    	timeout client-fin 5s       # for clients that disappear while their connection closes
    	timeout server-fin 5s
    	option abortonclose         # otherwise, a closed stream stays in presence lists for two heartbeats
    
    	# If an edge is unreachable or stops, HAProxy tries another one, so that no client is
    	# rejected.
    	retries 5                   # a stopped edge counts as up until its checks have failed
    	option redispatch 1
    	retry-on conn-failure empty-response 503
    
    frontend clients
    	bind "${LISTEN}"
    	# Without HTTP/2, a browser can have only six streams of server-sent events in all its tabs.
    	# bind :443 ssl crt /etc/haproxy/certs/ alpn h2,http/1.1
    
    	# Only a trusted proxy can report the address and the scheme of a client.
    .if strneq("${TRUSTED_PROXIES}","")
    	http-request set-var(txn.trusted) bool(true) if { src "${TRUSTED_PROXIES[*]}" }
    .endif
    	acl trusted var(txn.trusted) -m bool
    	http-request set-src "req.hdr_ip(X-Forwarded-For,-${TRUSTED_HOPS})" if trusted
    	http-request set-header X-Forwarded-For %[src]
    	http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)] unless trusted { req.hdr(X-Forwarded-Proto) -m found }
    	http-request disable-l7-retry unless METH_GET   # never repeat a push over long-poll
    	default_backend edges
    
    	# EventSource stops for good after any status but 200. So if no edge responds, it gets an empty
    	# stream, and tries again.
    	http-request set-var(txn.stream) bool(true) if { path_end /sse /sse/ } { req.hdr(Accept) -m sub text/event-stream }
    	acl stream var(txn.stream) -m bool
    	acl no_edge status 502 503 504
    	http-request set-var(txn.origin) req.fhdr(Origin) if stream
    	http-request return status 503 content-type text/event-stream string "retry: 2000\n" if stream { nbsrv(edges) eq 0 }
    	http-after-response set-header Access-Control-Allow-Origin %[var(txn.origin)] if stream no_edge
    	http-after-response set-header Access-Control-Allow-Credentials true if stream no_edge
    	http-after-response set-header Content-Type text/event-stream if stream no_edge
    	http-after-response set-status 200 if stream no_edge
    
    backend edges
    	balance roundrobin          # applies weight changes at run time, and needs no connection counts
    	option httpchk
    	http-check send meth GET uri /readyz
    	http-check expect status 200
    
    	# A stream has a heartbeat every 15 s. EventSource cannot notice that it stops, so HAProxy ends the
    	# streams of a lost edge. The second timeout applies to responses without chunks.
    	http-request set-timeout server 45s if { path_end /sse /sse/ }
    	http-request set-timeout tunnel 45s if { path_end /sse /sse/ }
    
    	# The files of the demo page come from one edge. They would otherwise use up turns of the round robin,
    	# and the sockets of two tabs could reach the same edge.
    .if defined(DEMO)
    	stick-table type integer size 100   # for one entry; concurrent requests need spare ones
    	stick on int(1) if { path / /demo.json } || { path_beg /assets/ }
    .endif
    
    	# Each edge reports its weight on its agent port, in percent of 100.
    	default-server weight 100 check port 4001 inter 1s fall 2 rise 1 agent-check agent-port 4002 agent-inter 1s
    .if defined(PROXY_PROTOCOL)
    	default-server send-proxy-v2
    .endif
    
    .if defined(EDGE_1)
    	server edge-1 "${EDGE_1}:4000"
    .endif
    .if defined(EDGE_2)
    	server edge-2 "${EDGE_2}:4000"
    .endif
    .if defined(EDGE_3)
    	server edge-3 "${EDGE_3}:4000"
    .endif
    .if defined(EDGE_4)
    	server edge-4 "${EDGE_4}:4000"
    .endif
    .if defined(EDGE_5)
    	server edge-5 "${EDGE_5}:4000"
    .endif
    .if defined(EDGE_6)
    	server edge-6 "${EDGE_6}:4000"
    .endif
    	# In Docker and Kubernetes, one DNS name has the addresses of all edges. HAProxy needs the
    	# full name, such as skein-edges.skein.svc.cluster.local. Edges above this number would
    	# get no clients.
    .if defined(EDGES)
    	# The first checks run in the order of the servers, and one that precedes the DNS response is lost for
    	# a second. The unused servers take the first third of max-spread-checks, so that the response comes first.
    	server-template unused- 200 127.0.0.1:4000 disabled no-agent-check
    	server-template edge- 200 "${EDGES}:4000" resolvers system init-addr none
    .endif
    
    frontend stats
    	bind "${STATS}"             # the page shows all addresses, so the default is loopback
    	option dontlog-normal
    	stats enable
    	stats uri /
    	stats refresh 5s
    
    .if defined(EDGES)
    resolvers system
    	parse-resolv-conf
    	accepted_payload_size 8192  # enough for the addresses of all edges
    	timeout resolve 1s
    	hold valid 1s
    .endif
---
# Source: skein/templates/haproxy/haproxy.yaml
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: skein-haproxy
  labels: {app.kubernetes.io/name: skein-haproxy, app.kubernetes.io/part-of: skein}
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: skein-haproxy}
  ports:
    - {name: clients, port: 80, targetPort: clients}
---
# Source: skein/templates/haproxy/haproxy.yaml
# HAProxy in front of the edges.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: skein-haproxy
  labels: {app.kubernetes.io/name: skein-haproxy, app.kubernetes.io/part-of: skein}
spec:
  replicas: 2
  minReadySeconds: 15
  selector: {matchLabels: {app.kubernetes.io/name: skein-haproxy}}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app.kubernetes.io/name: skein-haproxy, app.kubernetes.io/part-of: skein}
      annotations: {skein-mesh.io/config: "757d937cd8a640fe"}   # a new configuration replaces the pods
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsGroup: 99
        runAsNonRoot: true
        runAsUser: 99
        seccompProfile:
          type: RuntimeDefault
        sysctls:
        - name: net.ipv4.ip_local_port_range
          value: 1024 65535
      terminationGracePeriodSeconds: 300
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: skein-haproxy
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: skein-haproxy
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      containers:
        - name: haproxy
          image: haproxy:3.2
          command: [haproxy, -W, -db, -f, /etc/skein/haproxy/http.cfg]
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # HAProxy does not use the search domains of the cluster, so it needs the full name.
            - {name: EDGES, value: skein-edges.$(NAMESPACE).svc.cluster.local}
            - {name: MAXCONN, value: "20000"}
          ports:
            - {name: clients, containerPort: 8080}
          lifecycle:
            preStop:
              exec: {command: [sleep, "10"]}   # until no Service sends new clients
          readinessProbe:
            tcpSocket: {port: clients}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/skein/haproxy, readOnly: true}
      volumes:
        - name: config
          configMap: {name: skein-haproxy}
