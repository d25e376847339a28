//go:build e2e

package outbox

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// metric returns the value of the series that matches a pattern, or -1.
func (p *program) metric(pattern string) float64 {
	match := regexp.MustCompile(`(?m)^skein_outbox_` + pattern + `\S* (\S+)$`).FindStringSubmatch(p.get("/metrics"))
	if match == nil {
		return -1
	}
	value, _ := strconv.ParseFloat(match[1], 64)
	return value
}

func TestColumnsOfferWhatAPublishOffers(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s := r.subscribe()
	var options atomic.Pointer[routerv1.PublishRequest]
	d.reader(newProxy(t, func(ctx context.Context, req *request) (*response, error) {
		for _, m := range req.GetMessages() {
			if m.GetEvent() == "options" {
				options.Store(m)
			}
		}
		return r.PublishBatch(ctx, req)
	})).ready()
	d.exec(`INSERT INTO skein_outbox (topic, event, payload, binary_payload, idempotency_key) VALUES
		('room:1', 'e', '{"b": "ü",  "a": 1}', NULL, NULL), ('room:1', 'e', NULL, 'bytes', NULL), ('room:1', 'typing', '{"skips":1}', NULL, NULL),
		('room:1', 'e', '{"first":1}', NULL, 'k'), ('room:1', 'e', '{"second":1}', NULL, 'k'), ('plain', 'e', '{"n":1}', NULL, 'k');
		INSERT INTO skein_outbox (topic, event, exclude_user, exclude_connection_id, skip_history, latest_key) VALUES ('room:2', 'options', 'ada', 'c', true, 'price')`)
	d.insert("plain", 2, 5)
	d.awaitNone("failed_at IS NULL")
	s.expect("room:1", `{"b": "ü",  "a": 1}`, "bytes", `{"skips":1}`, `{"first":1}`)
	s.expect("plain", numbered(1, 5)...)
	want := &routerv1.PublishRequest{Topic: "room:2", Event: "options", ExcludeUser: "ada", ExcludeConnectionId: "c", SkipHistory: true, LatestKey: "price"}
	if !proto.Equal(options.Load(), want) {
		t.Errorf("got %v, want %v", options.Load(), want)
	}
}

func TestLateCommitIsNotSkipped(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s := r.subscribe()
	d.reader(r.grpc).ready()
	late, err := d.pool.Begin(t.Context())
	must(t, err)
	defer late.Rollback(context.Background())
	_, err = late.Exec(t.Context(), `INSERT INTO skein_outbox (topic, event, payload) VALUES ('room:1', 'e', '{"n":3}'), ('room:1', 'e', '{"n":4}')`)
	must(t, err)
	d.exec(`BEGIN; INSERT INTO skein_outbox (topic, event, payload) VALUES ('room:1', 'e', '{"n":0}'); ROLLBACK`)
	d.insert("room:1", 1, 2)
	d.awaitNone("true")
	must(t, late.Commit(t.Context()))
	d.insert("room:1", 5, 6)
	d.awaitNone("true")
	s.expect("room:1", numbered(1, 6)...)

	// The new table has the same ids, and the router still has the keys of the old one.
	d.exec("DROP TABLE skein_outbox")
	d.createTable()
	d.insert("room:1", 1, 6)
	d.awaitNone("true")
	s.expect("room:1", numbered(1, 6)...)
}

func TestInvalidRowsAreSetAside(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s := r.subscribe()
	cases := map[string]string{
		`'room:1', 'phx_close', '{}', NULL`:          "event",
		`'room:1', 'e', '[1]', NULL`:                 "JSON object",
		`'room:1', 'e', '{}', 'x'`:                   "both set",
		`'', '', NULL, NULL`:                         "topic",
		`repeat('t', 100000), 'e', NULL, NULL`:       "bytes",
		`'room:1', 'e', NULL, repeat('x', 17000000)`: "publish a link",
	}
	n := 0
	for values := range cases {
		n++
		d.exec("INSERT INTO skein_outbox (topic, event, payload, binary_payload) SELECT t, e, p::json, b::bytea FROM (VALUES (" + values + ")) v(t, e, p, b)")
		d.insert("room:1", n, n)
	}
	// Together, these valid rows exceed the size of a call.
	d.exec(`INSERT INTO skein_outbox (topic, event, binary_payload) SELECT 'large:' || n, 'e', repeat('x', 6000000)::bytea FROM generate_series(1, 3) n`)
	reader := d.reader(r.grpc, "--poll", "50ms")
	d.awaitNone("failed_at IS NULL")
	s.expect("room:1", numbered(1, n)...)
	for _, reason := range cases {
		if d.count("error LIKE '%"+reason+"%'") == 0 {
			t.Errorf("no row has the reason %q", reason)
		}
	}
	eventually(t, "the metrics show the invalid rows, and no age", func() bool {
		return reader.metric(`rows\{[^}]*state="invalid"`) == float64(n) && reader.metric("oldest_row_age_seconds") == 0
	})
	eventually(t, "the log reports it", func() bool { return strings.Contains(reader.output.String(), "invalid row set aside") })

	d.exec(`UPDATE skein_outbox SET payload = '{"n":1}', failed_at = NULL WHERE error LIKE '%JSON object%'`)
	d.awaitNone("failed_at IS NULL")
	s.expect("room:1", `{"n":1}`)
}

func TestManyTopicsTakeTurnsWithABacklog(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	d.insert("room:busy", 1, 20000)
	d.exec(`INSERT INTO skein_outbox (topic, event) SELECT 'room:' || n, 'e' FROM generate_series(1, 2500) n`)
	var busy, others, busyBefore atomic.Int64
	d.reader(newProxy(t, func(ctx context.Context, req *request) (*response, error) {
		for _, m := range req.GetMessages() {
			if m.GetTopic() == "room:busy" {
				busy.Add(1)
			} else if others.Add(1) <= 2500 {
				busyBefore.Store(busy.Load())
			}
		}
		return r.PublishBatch(ctx, req)
	}))
	d.awaitNone("topic <> 'room:busy'")
	if n := busyBefore.Load(); n > 250 {
		t.Errorf("the other topics waited for %d rows of the backlog", n)
	}
}
