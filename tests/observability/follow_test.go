//go:build e2e

package observability

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/internal/apikey"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
)

// traceNumber returns the id of a trace, and a traceparent within it.
func traceNumber(n int) (id, parent string) {
	id = fmt.Sprintf("%032x", n)
	return id, "00-" + id + "-" + theSpan + "-01"
}

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "skein.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (m *member) backend(t *testing.T) *client.Client {
	t.Helper()
	c, err := client.New([]string{m.serves}, client.Options{Timeout: process.Patience})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// subscribe returns a function that waits for the next message of a subscription.
func (m *member) subscribe(t *testing.T, s client.Subscription) func() client.Message {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
	t.Cleanup(cancel)
	messages, active, backend := make(chan client.Message, 100), make(chan string, 100), m.backend(t)
	s.OnSubscribed = func(router string) { active <- router }
	go func() {
		defer close(messages)
		defer close(active)
		for message := range backend.Subscribe(ctx, s) {
			messages <- message
		}
	}()
	<-active
	return func() client.Message { return <-messages }
}

// with waits for a span with a name, in a trace unless that is empty. attributes has keys and values
// in turns.
func (c collector) with(t *testing.T, trace, name string, attributes ...string) (found span) {
	t.Helper()
	process.Eventually(t, process.Patience, fmt.Sprintf("the span %q with %q", name, attributes), func() bool {
		return slices.ContainsFunc(c.spans(t), func(s span) bool {
			found = s
			for pair := range slices.Chunk(attributes, 2) {
				if find(s.Attributes, pair[0]) != pair[1] {
					return false
				}
			}
			return s.Name == name && (trace == "" || s.TraceID == trace)
		})
	})
	return found
}

func (m *member) awaitMetric(t *testing.T, series string) {
	t.Helper()
	process.Eventually(t, process.Patience, m.ID+" has "+series, func() bool { return strings.Contains(m.get(t, "/metrics"), "\n"+series+"\n") })
}

func (b browser) text(t *testing.T, frame string) {
	t.Helper()
	if err := b.Text(frame); err != nil {
		t.Fatal(err)
	}
}

// followedMessages runs two sites. One keeps its histories in Redis, and the other in memory.
func followedMessages(t *testing.T, c collector) {
	redis := redistest.Start(t).Address()
	rules := fmt.Sprintf(`
namespaces:
  - {topics: "room:*", join: open, push: relay, history: {size: 10}, client_events: [hello]}
bridge: %s
connect: handler
handler_calls: 1024
connect_handler: %s
`, redis, adasHandler(t))
	f := startFleet(t, c.endpoint, configFile(t, rules+"site: one\nhistory_store: "+redis))
	far := startFleet(t, c.endpoint, configFile(t, rules+"site: two"))
	t.Run("subscribers", func(t *testing.T) { subscribers(t, c, f, far) })
	t.Run("repetitions in Redis", func(t *testing.T) { repetitions(t, c, f, 210) })
	t.Run("repetitions in memory", func(t *testing.T) { repetitions(t, c, far, 220) })
	t.Run("refusals", func(t *testing.T) { refusals(t, c, f) })
	t.Run("resumes", func(t *testing.T) { resumes(t, c, f) })
}

// Each message of a batch reaches subscribers with its own trace: at another router, in another
// site, and from the history.
func subscribers(t *testing.T, c collector, f, far *fleet) {
	const topic = "room:subscribed"
	owner, other := f.owner(t, topic)
	all := client.Subscription{Topics: []string{topic}}
	live := []func() client.Message{owner.subscribe(t, all), other.subscribe(t, all), far.routers[0].subscribe(t, client.Subscription{Since: map[string]string{topic: ""}})}
	before, err := other.backend(t).History(t.Context(), client.HistoryQuery{Topic: topic})
	if err != nil {
		t.Fatal(err)
	}
	first, firstParent := traceNumber(201)
	second, secondParent := traceNumber(202)
	invalid, invalidParent := traceNumber(203)
	results, _ := other.backend(t).PublishBatch(t.Context(), []client.Message{
		{Topic: topic, Event: "a", Traceparent: firstParent, Tracestate: "app=1", ExcludeUser: "bob"},
		{Topic: topic, Event: "b"},
		{Topic: topic, Event: "c", Traceparent: secondParent},
		{Topic: topic, Event: "phx_close", Traceparent: invalidParent},
	})
	for i, next := range append(live, other.subscribe(t, client.Subscription{Since: map[string]string{topic: before.Cursor}})) {
		a, b, last := next(), next(), next()
		if !strings.Contains(a.Traceparent, first) || a.Tracestate != "app=1" || b.Event != "b" || b.Traceparent != "" || !strings.Contains(last.Traceparent, second) {
			t.Fatalf("subscriber %d received %+v, %+v and %+v", i, a, b, last)
		}
		process.Eventually(t, process.Patience, "the parent of the subscriber is a recorded span", func() bool {
			return slices.ContainsFunc(c.spans(t), func(s span) bool { return s.SpanID == strings.Split(a.Traceparent, "-")[2] })
		})
	}
	c.with(t, first, "router fan-out", "messaging.message.id", results[0].Cursor, "skein.exclude_user", "bob")
	c.with(t, invalid, "router publish", "error.type", "InvalidArgument")
	rows := &routerv1.PublishInOrderRequest{Messages: []*routerv1.PublishRequest{{Topic: topic, Event: "row"}}}
	if _, err := routerv1.NewOutboxServiceClient(other.conn(t)).PublishInOrder(within(t, first), rows); err != nil {
		t.Fatal(err)
	}
	if row := live[0](); row.Event != "row" || row.Traceparent != "" {
		t.Errorf("a row of the outbox must not share the trace of its call: %+v", row)
	}
	other.awaitMetric(t, `skein_router_resumes_total{result="recovered"} 1`)
	other.subscribe(t, client.Subscription{Since: map[string]string{topic: "s:2:2"}})
	other.awaitMetric(t, `skein_router_resumes_total{result="gap"} 1`)
}

// A backend and a client each send a message twice.
func repetitions(t *testing.T, c collector, f *fleet, number int) {
	topic := fmt.Sprint("room:repeated", number)
	owner, other := f.owner(t, topic)
	for i, repeated := range []string{"", "true"} {
		trace, parent := traceNumber(number + i)
		receipt, err := other.backend(t).PublishMessage(t.Context(), client.Message{Topic: topic, Event: "e", IdempotencyKey: "order-7", Traceparent: parent})
		if err != nil {
			t.Fatal(err)
		}
		c.with(t, trace, "router publish", "skein.idempotency_key", "order-7", "messaging.message.id", receipt.Cursor, "skein.repeated", repeated)
	}
	trace, parent := traceNumber(number + 2)
	page := open(t, f.edges[0], topic, "&traceparent="+parent)
	for _, ref := range []string{"2;key=k1", "3;key=k1"} {
		page.send(t, ref, "hello")
		page.await(t, ref)
	}
	push := c.with(t, trace, "edge publish", "enduser.id", "ada", "skein.idempotency_key", "k1", "skein.event", "hello", "messaging.destination.template", "room:*")
	connect := c.with(t, trace, "edge connect", "enduser.id", "ada", "messaging.client.id", find(push.Attributes, "messaging.client.id"))
	if id := find(connect.Attributes, "messaging.client.id"); !strings.HasPrefix(id, "edge-a/") {
		t.Errorf("the connection is %q", id)
	}
	cursor := find(c.with(t, trace, "edge deliver").Attributes, "messaging.message.id")
	c.with(t, trace, "router repetition", "skein.repeated", "true", "messaging.message.id", cursor)
	owner.awaitMetric(t, "skein_router_repetitions_total 2")
}

func refusals(t *testing.T, c collector, f *fleet) {
	trace, parent := traceNumber(230)
	page := open(t, f.edges[0], "room:strict", "&traceparent="+parent)
	page.text(t, `["1","2","room:strict","shout",{"_skein":{"key":"k2"}}]`)
	page.text(t, `["3","3","nowhere","phx_join",{}]`)
	page.text(t, `["4","4","room:unjoined","hello",{}]`)
	c.with(t, trace, "edge push", "error.type", "push_denied", "enduser.id", "ada", "skein.event", "shout", "skein.idempotency_key", "k2")
	c.with(t, trace, "edge join", "error.type", "join_unmatched", "enduser.id", "ada", "skein.topic", "nowhere")
	c.with(t, trace, "edge push", "error.type", "unmatched_topic", "skein.topic", "room:unjoined")
}

// The read of the history belongs to the trace of the join, and the replay to that of the message.
func resumes(t *testing.T, c collector, f *fleet) {
	const topic = "room:resumed"
	seen, seenParent := traceNumber(240)
	missed, missedParent := traceNumber(241)
	results, err := f.routers[0].backend(t).PublishBatch(t.Context(), []client.Message{
		{Topic: topic, Event: "seen", Traceparent: seenParent}, {Topic: topic, Event: "missed", Traceparent: missedParent},
	})
	if err != nil {
		t.Fatal(err)
	}
	trace, parent := traceNumber(242)
	page, since := open(t, f.edges[1], "room:other", "&traceparent="+parent), results[0].Cursor
	page.text(t, fmt.Sprintf(`["2","2",%q,"phx_join",{"_skein":{"since":%q}}]`, topic, since))
	page.await(t, `"missed"`)
	join := c.with(t, trace, "edge join", "enduser.id", "ada", "skein.since", since, "skein.cursor", since, "skein.recovered", "true")
	read := c.with(t, trace, "edge read history", "skein.since", since)
	if read.ParentSpanID != join.SpanID {
		t.Error("the read is no child of the join")
	}
	c.with(t, trace, "skein.mesh.v1.MeshService/ReadHistory")
	replay := c.with(t, missed, "edge replay", "enduser.id", "ada", "messaging.message.id", results[1].Cursor)
	if len(replay.Links) != 1 || replay.Links[0].SpanID != join.SpanID {
		t.Errorf("the replay links to %v", replay.Links)
	}
	if slices.ContainsFunc(c.spans(t), func(s span) bool { return s.TraceID == seen && s.Name == "edge replay" }) {
		t.Error("a message before the cursor was traced as replayed")
	}
	page.text(t, fmt.Sprintf(`["3","3",%q,"phx_join",{"_skein":{"since":"s:2:2"}}]`, topic))
	c.with(t, trace, "edge join", "skein.since", "s:2:2", "skein.recovered", "false")
	for _, result := range []string{"recovered", "gap"} {
		f.edges[1].awaitMetric(t, `skein_edge_resumes_total{mount="/socket",result="`+result+`"} 1`)
	}
}

// withoutPersonalData puts the name of a user into everything that a span could contain.
func withoutPersonalData(t *testing.T, c collector) {
	const service = "private"
	a, handler := process.Addresses(t, 2), adasHandler(t)
	key, hash := apikey.Make() // a forwarded request needs it
	dev := process.New(t, service, process.Built(t, "skein"), a[0], "dev", "--listen", a[0], "--http", a[1], "--demo=false", "--trace-clients",
		"--otlp-endpoint", c.endpoint, "--trace-ratio", "1", "--connect", "handler", "--connect-handler", handler,
		"--api-keys", fmt.Sprintf("[{name: app, sha256: %q, scopes: [publish, subscribe]}]", hash),
		"--namespaces", fmt.Sprintf(`[{topics: "user:*", join: open, push: handler, handler: %q, history: {size: 10}}]`, handler))
	dev.With("SKEIN_TRACE_PERSONAL_DATA=false", "OTEL_SERVICE_NAME="+service, "OTEL_BSP_SCHEDULE_DELAY=100").Start(t)
	trace, parent := traceNumber(250)
	post := func(path, body string) *http.Response {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+a[1]+path, strings.NewReader(body))
		req.Header = http.Header{"Traceparent": {parent}, "User-Agent": {"ada"}, "X-Forwarded-For": {"ada"}, "Authorization": {"Bearer " + key}}
		resp, err := http.DefaultTransport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		return resp
	}
	lines := bufio.NewScanner(post("/v1/subscribe", `{"topics":[{"pattern":"user:ada"}]}`).Body)
	lines.Scan()
	page := open(t, &member{Process: dev, serves: a[0]}, "user:ada", "&user=ada&traceparent="+parent)
	post("/v1/users/ada", `{}`)
	post("/v1/publish", `{"topic":"ada","event":"ada","idempotencyKey":"ada"}`)
	post("/v1/publish", `{"topic":"user:ada","event":"ada","idempotencyKey":"ada","excludeUser":"ada2"}`)
	if !lines.Scan() || !strings.Contains(lines.Text(), `"traceparent":"00-`+trace) {
		t.Errorf("the subscriber over HTTP received %s", lines.Text())
	}
	page.send(t, "2;key=ada", "ada")
	c.with(t, trace, "edge push", "error.type", "push_denied", "messaging.destination.template", "user:*")
	c.with(t, trace, "edge deliver", "skein.subscribers", "1")
	c.with(t, trace, "POST /v1/publish")
	cursor := regexp.MustCompile(`\bs:[0-9a-z]+:[0-9]+\b`) // its epoch is random, and can contain any name
	for _, s := range c.spans(t) {
		text := cursor.ReplaceAllString(fmt.Sprint(s.Name, s.Attributes, s.Status, s.Events), "CURSOR")
		if s.TraceID == trace && (strings.Contains(text, "ada") || strings.Contains(text, "127.")) {
			t.Errorf("personal data in %s", text)
		}
	}
}
