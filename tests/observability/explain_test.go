//go:build e2e

package observability

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
	"github.com/skein-mesh/skein/tests/wsclient"
)

const (
	routerCall  = "skein.router.v1.RouterService/"
	handlerCall = "skein.handler.v1.ChannelHandler/"
	secret      = "hunter2hunter2"
)

var lastTrace atomic.Int64

// newTrace returns the id of a trace, its traceparent, and its path in the API of Jaeger.
func newTrace() (id, parent, path string) {
	id, parent = traceNumber(int(lastTrace.Add(1)))
	return id, parent, "traces/" + id
}

func TestJaegerExplainsMessages(t *testing.T) {
	t.Parallel()
	j := startJaeger(t)
	t.Run("history store", func(t *testing.T) { historyStore(t, j) })
	t.Run("API keys", func(t *testing.T) { apiKeys(t, j) })
	t.Run("handlers", func(t *testing.T) { handlerAttributes(t, j) })
	t.Run("idle fleet", func(t *testing.T) { idleFleet(t, j) })
}

// grpcHandler broadcasts pushes, and refuses the topic grpc:broken with an error that quotes the request.
type grpcHandler struct {
	backend
}

func (grpcHandler) Join(ctx context.Context, r *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	if r.GetCaller().GetTopic() == "grpc:broken" {
		return nil, status.Errorf(codes.Internal, "wrong token %s", metadata.ValueFromIncomingContext(ctx, "x-token"))
	}
	return &handlerv1.JoinResponse{}, nil
}

// startGRPCHandler returns the address of a [grpcHandler].
func startGRPCHandler(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(server, grpcHandler{})
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

func historyStore(t *testing.T, j jaeger) {
	redis := redistest.Start(t)
	f := startFleet(t, j.endpoint, configFile(t, fmt.Sprintf(`
handler_calls: 1024
namespaces:
  - {topics: "room:*", join: open, push: relay, history: {size: 10}}
  - {topics: "asked:*", history: {size: 10}, join: open, push: handler, handler: %q}
history_store: %s`, startGRPCHandler(t), redis.Address())))
	store := []string{
		"span.kind=client", "db.system.name=redis", "db.namespace=0",
		"server.address=" + redis.Host, "server.port=6379",
	}
	appended := append([]string{"db.operation.name=append", "error="}, store...)
	read := append([]string{"db.operation.name=read", "error="}, store...)
	const topic = "room:stored"
	owner, other := f.owner(t, topic)
	open(t, f.edges[0], topic, "") // its reply waits for Redis

	var cursor string
	t.Run("backends", func(t *testing.T) {
		for router, parentName := range map[*member]string{owner: "router publish", other: "router forward"} {
			id, _, path := newTrace()
			resp, err := router.client(t).Publish(within(t, id), &routerv1.PublishRequest{Topic: topic, Event: "e"})
			if err != nil {
				t.Fatal(err)
			}
			cursor = resp.GetCursor()
			span := j.await(t, path, "append history", append(appended, "messaging.message.id="+cursor)...)
			if !span.childOf(j.await(t, path, parentName)) {
				t.Errorf("the append is no child of %s: %+v", parentName, span)
			}
			j.await(t, path, "router publish", "messaging.operation.type=send")
			j.await(t, path, "router fan-out", "messaging.destination.name="+topic)
			sends := slices.DeleteFunc(j.spans(t, path), func(s shownSpan) bool {
				return !s.has("messaging.operation.type=send")
			})
			if len(sends) != 1 {
				t.Errorf("the spans of the type send are %+v, want one", sends)
			}

			_, parent, path := newTrace()
			router.post(t, "/v1/publish", `{"topic":"room:stored","event":"e"}`, http.Header{"Traceparent": {parent}})
			j.await(t, path, "append history", appended...)
		}
	})
	t.Run("clients and handlers", func(t *testing.T) {
		for _, topic := range []string{"room:pushed", "asked:1"} {
			_, parent, path := newTrace()
			open(t, f.edges[0], topic, "&traceparent="+parent).send(t, "2", "hello")
			j.await(t, path, "append history", append(appended, "skein.topic="+topic)...)
		}
	})
	t.Run("reads", func(t *testing.T) {
		resumed := append([]string{"skein.since=" + cursor, "db.response.returned_rows=1"}, read...)
		for _, router := range f.routers {
			id, _, path := newTrace()
			if _, err := router.client(t).History(within(t, id), &routerv1.HistoryRequest{Topic: topic}); err != nil {
				t.Fatal(err)
			}
			j.await(t, path, "read history", read...)

			id, _, path = newTrace()
			since := &routerv1.SubscribeRequest{Topics: []*routerv1.TopicSubscription{{Pattern: topic, Since: &cursor}}}
			if _, err := router.client(t).Subscribe(within(t, id), since); err != nil {
				t.Fatal(err)
			}
			j.await(t, path, "read history", resumed...)
		}
		_, parent, path := newTrace()
		page := open(t, f.edges[1], "room:other", "&traceparent="+parent)
		page.text(t, fmt.Sprintf(`["2","2",%q,"phx_join",{"_skein":{"since":%q}}]`, topic, cursor))
		j.await(t, path, "read history", resumed...)
	})
	t.Run("bursts", func(t *testing.T) { bursts(t, j, f) })
	t.Run("failures", func(t *testing.T) {
		redis.Signal(t, syscall.SIGKILL)
		id, _, path := newTrace()
		_, publishing := other.client(t).Publish(within(t, id), &routerv1.PublishRequest{Topic: topic, Event: "e"})
		_, reading := other.client(t).History(within(t, id), &routerv1.HistoryRequest{Topic: topic})
		if publishing == nil || reading == nil {
			t.Fatalf("without Redis, got %v and %v, want two errors", publishing, reading)
		}
		j.await(t, path, "append history", append(store, "error=true", "error.type=PUBLISH_ERROR_UNAVAILABLE")...)
		j.await(t, path, "read history", append(store, "error=true", "error.type=Unavailable")...)
	})
}

func (m *member) post(t *testing.T, path, body string, header http.Header) *http.Response {
	t.Helper()
	return request(t, http.MethodPost, "http://"+m.web+path, body, header)
}

// bursts sends traced batches to two edges, without a pause.
func bursts(t *testing.T, j jaeger, f *fleet) {
	const topic, batches, size = "room:burst", 3, 1000
	owner, _ := f.owner(t, topic)
	for _, edge := range f.edges {
		open(t, edge, topic, "")
	}
	var paths []string
	for attempts := 0; len(paths) < batches; attempts++ {
		if attempts == 2*batches {
			t.Fatalf("only %d of %d batches have succeeded", len(paths), attempts)
		}
		id, _, path := newTrace()
		messages := slices.Repeat([]*routerv1.PublishRequest{{Topic: topic, Event: "e"}}, size)
		response, err := owner.client(t).PublishBatch(within(t, id), &routerv1.PublishBatchRequest{Messages: messages})
		if err != nil {
			t.Fatal(err)
		}
		if !timedOut(t, response.GetResults()) {
			paths = append(paths, path)
		}
	}
	want := 1 + size*(3+len(f.edges)) // the call; then publish, append and fan-out of each message, and its deliveries
	for _, path := range paths {
		process.Eventually(t, 2*process.Patience, fmt.Sprint(want, " spans"), func() bool {
			return len(j.spans(t, path)) == want
		})
	}
	for _, m := range f.all() {
		m.awaitMetric(t, `skein_spans_dropped_total{reason="queue_full"} 0`)
	}
}

// timedOut reports whether Redis has needed more than its second for a part of a batch, as it can on a busy machine.
// Those messages and the following ones then have fewer spans. Any other error fails the test.
func timedOut(t *testing.T, results []*routerv1.PublishResult) (late bool) {
	t.Helper()
	for i, r := range results {
		switch text := r.GetError().GetMessage(); {
		case r.GetError() == nil:
		case strings.HasPrefix(text, "the history store failed: ") && strings.HasSuffix(text, ": no response in time"):
			late = true
		case !late || text != "another message of this topic in the same call failed":
			t.Fatalf("message %d has the error %v, want none or a timeout of Redis", i, r.GetError())
		}
	}
	return late
}

// startDev starts all services in one process, which records all traces.
func startDev(t *testing.T, j jaeger, service string, args ...string) (edge, router *member) {
	t.Helper()
	a := process.Addresses(t, 3)
	dev := process.New(t, service, process.Built(t, "skein"), a[0], append([]string{
		"dev", "--listen", a[0], "--grpc", a[1], "--http", a[2], "--demo=false",
		"--trace-clients", "--trace-ratio", "1", "--otlp-endpoint", j.endpoint,
	}, args...)...)
	dev.With("OTEL_SERVICE_NAME="+service, "OTEL_BSP_SCHEDULE_DELAY=100").Start(t)
	return &member{Process: dev, serves: a[0]}, &member{Process: dev, serves: a[1], web: a[2]}
}

func apiKeys(t *testing.T, j jaeger) {
	const named = "skein.api_key.name=shipping"
	key, hash := apikey.Make()
	_, router := startDev(t, j, "keys", "--api-keys",
		fmt.Sprintf("[{name: shipping, sha256: %q, scopes: [publish, subscribe, inspect]}]", hash))
	const batch = `{"messages":[{"topic":"room:1","event":"e"}]}`
	const message, subscription = `{"topic":"room:1","event":"e"}`, `{"topics":[{"pattern":"room:1"}]}`
	for _, c := range []struct {
		path, body, timeout string
		spans               []string
	}{
		{"/v1/publish", message, "", []string{"POST /v1/publish", "router publish"}},
		{"/v1/publish", message, "30S", []string{"POST /v1/publish", "router publish"}},
		{"/v1/publish/batch", batch, "", []string{"POST /v1/publish/batch", "router publish"}},
		{"/v1/disconnect", `{"user":"ada"}`, "", []string{"POST /v1/disconnect"}}, // the key lacks this scope
		{"/v1/subscribe", subscription, "", []string{routerCall + "Subscribe"}},
		{"/v1/presence/watch", `{"topic":"presence:1"}`, "", []string{"skein.presence.v1.PresenceService/Watch"}},
	} {
		_, parent, path := newTrace()
		header := http.Header{"Traceparent": {parent}, "Authorization": {"Bearer " + key}}
		if c.timeout != "" {
			header.Set("Grpc-Timeout", c.timeout)
		}
		bufio.NewScanner(router.post(t, c.path, c.body, header).Body).Scan() // a stream stays open
		for _, name := range c.spans {
			j.await(t, path, name, named)
		}
	}

	id, _, path := newTrace()
	ctx := metadata.AppendToOutgoingContext(within(t, id), "authorization", "Bearer "+key)
	if _, err := router.client(t).Publish(ctx, &routerv1.PublishRequest{Topic: "room:2", Event: "e"}); err != nil {
		t.Fatal(err)
	}
	topics := &routerv1.SubscribeRequest{Topics: []*routerv1.TopicSubscription{{Pattern: "room:2"}}}
	for _, ctx := range []context.Context{ctx, within(t, id)} {
		if _, err := router.client(t).Subscribe(ctx, topics); err != nil {
			t.Fatal(err)
		}
	}
	j.await(t, path, routerCall+"Publish", named, "span.kind=server")
	j.await(t, path, routerCall+"Subscribe", named, "rpc.status_code=OK")
	j.await(t, path, routerCall+"Subscribe", "skein.api_key.name=", "rpc.status_code=UNAUTHENTICATED")
	j.await(t, search("keys", "skein.api_key.name:shipping", "skein.topic:room:2"), "router publish")
	if all := fmt.Sprint(j.spans(t, search("keys"))); strings.Contains(all, key) {
		t.Errorf("the key itself is in %s", all)
	}
}

func handlerAttributes(t *testing.T, j jaeger) {
	var parents atomic.Value
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/skein/push":
			parents.Store(r.Header.Get("Traceparent"))
			http.Error(w, "wrong token "+r.Header.Get("X-Token"), http.StatusInternalServerError)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	defer web.Close()
	webAddress, grpcAddress, down := web.Listener.Addr().String(), startGRPCHandler(t), process.Addresses(t, 1)[0]
	url := func(address string) string { return "http://ada:" + secret + "@" + address + "/skein?t=" + secret[:7] }
	edge, _ := startDev(t, j, "handlers", "--handler-headers", "X-Token: "+secret,
		"--events-handler", url(webAddress), "--events-topics", "web:*", "--namespaces", fmt.Sprintf(`[
			{topics: "web:*", join: handler, push: handler, handler: %q},
			{topics: "webdown:*", join: handler, push: deny, handler: %q},
			{topics: "grpc:*", join: handler, push: deny, handler: %q},
			{topics: "grpcdown:*", join: handler, push: deny, handler: %q}]`,
			url(webAddress), url(down), grpcAddress, "dns:///"+down))
	at := func(address string, attributes ...string) []string {
		host, port, _ := net.SplitHostPort(address)
		return append(attributes, "span.kind=client", "server.address="+host, "server.port="+port)
	}
	_, parent, path := newTrace()
	open(t, edge, "web:occupied", "")
	page := open(t, edge, "web:1", "&traceparent="+parent)
	page.send(t, "2", "hello")
	for i, topic := range []string{"webdown:1", "grpc:1", "grpc:broken", "grpcdown:1"} {
		page.text(t, fmt.Sprintf(`["%d","%[1]d",%q,"phx_join",{}]`, 3+i, topic))
	}

	j.await(t, path, "POST /join", at(webAddress, "http.request.method=POST", "http.response.status_code=204", "error=",
		"url.full=http://REDACTED:REDACTED@"+webAddress+"/skein/join?t=REDACTED", "network.protocol.version=1.1")...)
	push := j.await(t, path, "POST /push", at(webAddress, "http.response.status_code=500", "error.type=500")...)
	if got := fmt.Sprint(parents.Load()); !strings.Contains(got, push.SpanID) {
		t.Errorf("the handler has received the parent %s, want the span %s", got, push.SpanID)
	}
	j.await(t, path, "POST /join", at(down, "error.type=Unavailable", "http.request.resend_count=1")...)
	j.await(t, search("handlers"), "POST /events", at(webAddress, "url.template=/events")...)
	j.await(t, path, handlerCall+"Join", at(grpcAddress, "rpc.system.name=grpc", "rpc.status_code=OK")...)
	j.await(t, path, handlerCall+"Join", at(grpcAddress, "error.type=INTERNAL")...)
	j.await(t, path, handlerCall+"Join", at(down, "error.type=UNAVAILABLE")...)
	for _, topic := range []string{"webdown:1", "grpc:broken"} { // the last spans with the text of an error
		j.await(t, path, "edge join", "skein.topic="+topic, "error=true")
	}
	for _, s := range j.spans(t, search("handlers")) {
		if text := fmt.Sprint(s); strings.Contains(text, secret[:7]) {
			t.Errorf("a credential is in %s", text)
		}
	}
}

// openDashboard does what the page of the dashboard does.
func openDashboard(t *testing.T, address string) browser {
	t.Helper()
	var session struct{ Token string }
	resp := request(t, http.MethodGet, "http://"+address+"/dashboard/session.json", "", nil)
	if err := json.NewDecoder(resp.Body).Decode(&session); err != nil {
		t.Fatal(err)
	}
	protocols := "phoenix, base64url.bearer.phx." + base64.RawStdEncoding.EncodeToString([]byte(session.Token))
	conn, refusal, err := wsclient.Upgrade(t.Context(), address, "/dashboard/socket/websocket?vsn=2.0.0",
		http.Header{"Sec-Websocket-Protocol": {protocols}})
	if conn == nil {
		t.Fatalf("the dashboard has refused the socket: %+v, %v", refusal, err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	dashboard := browser{conn, "fleet"}
	dashboard.send(t, "1", "phx_join")
	return dashboard
}

// idleFleet has health checks, an open dashboard and an operator, but only one message at the end.
func idleFleet(t *testing.T, j jaeger) {
	config := configFile(t, fmt.Sprintf(`
handler_calls: 1024
namespaces: [{topics: "*", history: {size: 10}, join: open, push: handler, handler: %q}]
history_store: %s`, startGRPCHandler(t), redistest.Start(t).Address()))
	f := startFleet(t, j.endpoint, config, "OTEL_TRACES_SAMPLER=always_on", "OTEL_SERVICE_NAME=idle",
		"SKEIN_EVENTS_HANDLER="+adasHandler(t), "SKEIN_EVENTS_USERS=true")
	dashboard := openDashboard(t, f.presence.web)
	for _, command := range []string{"members", "doctor", "conns", "trace"} {
		out, err := exec.Command(process.Built(t, "skein"), command, "--router", f.routers[0].serves).CombinedOutput()
		if len(out) == 0 { // doctor may have findings
			t.Fatalf("skein %s: %v", command, err)
		}
	}
	for range 3 {
		dashboard.await(t, `"overview"`)
		for _, m := range f.all() {
			m.get(t, "/readyz")
			m.get(t, "/metrics")
		}
		for _, path := range []string{"/", "/healthz", "/openapi.json"} {
			request(t, http.MethodGet, "http://"+f.routers[0].web+path, "", nil)
		}
	}
	if metrics := f.routers[0].get(t, "/metrics"); !strings.Contains(metrics, "AdminService/GetNode") {
		t.Fatalf("nobody has polled the router:\n%s", metrics)
	}

	id, _, path := newTrace()
	message := &routerv1.PublishRequest{Topic: "room:1", Event: "e"}
	if _, err := f.routers[0].client(t).Publish(within(t, id), message); err != nil {
		t.Fatal(err)
	}
	j.await(t, path, routerCall+"Publish")
	all, own := j.spans(t, search("idle")), j.spans(t, path)
	for _, s := range all {
		if !slices.ContainsFunc(own, func(o shownSpan) bool { return o.SpanID == s.SpanID }) {
			t.Errorf("the idle fleet has exported %+v", s)
		}
	}
	if len(all) == 0 {
		t.Error("the search has not found the message")
	}
}
