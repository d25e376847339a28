package cluster

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	backend "github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/pkg/channel"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

// remote is an application with its own host, so that it can lose its connection.
type remote struct {
	site       *site
	name, host string
	topics     map[string]*checker.Subscriber
}

func (s *site) newRemote(kind string, topics []string) *remote {
	r := &remote{site: s, host: fmt.Sprint("10.8.1.", len(s.world.applications))}
	r.name, r.topics = s.register(r, kind, topics)
	return r
}

func (r *remote) connect()    { r.site.network.unplug(r.host, false) }
func (r *remote) disconnect() { r.site.network.unplug(r.host, true) }

func (r *remote) load(topic string) {
	if r.topics[topic] == nil { // a prefix also matches topics that nobody follows
		return
	}
	r.site.world.trace(r.name, "loads", topic)
	r.topics[topic].Load("")
}

// keep calls listen again whenever it fails.
func (r *remote) keep(listen func(context.Context) error) {
	w := r.site.world
	w.running.Go(func() {
		for w.ctx.Err() == nil {
			w.trace(r.name, listen(w.ctx))
			time.Sleep(time.Second) // virtual time
		}
	})
}

// stream is a backend with a subscription.
type stream struct {
	*remote
	patterns []string          // without cursors
	since    map[string]string // the other topics
	seen     map[int]string    // the cursors of the messages that matched the patterns
}

func (s *site) newStream(kind string, topics []string) *stream {
	return &stream{remote: s.newRemote(kind, topics), since: map[string]string{}, seen: map[int]string{}}
}

// openStream adds a backend that subscribes to topics with cursors.
func (s *site) openStream(topics ...string) *stream {
	b := s.newStream("stream", topics)
	for _, topic := range topics {
		eventually(s.t, repairTime, "a cursor of "+topic, func() bool {
			h, err := s.backend.History(s.world.ctx, backend.HistoryQuery{Topic: topic})
			if err == nil {
				b.resume(topic, h.Cursor)
			}
			return err == nil
		})
	}
	b.useClient()
	return b
}

// openPrefix adds a backend that subscribes to all topics.
func (s *site) openPrefix() {
	b := s.newStream("prefix", rooms)
	b.patterns = []string{"room:*"}
	b.useClient()
}

func (b *stream) resume(topic, cursor string) {
	b.since[topic] = cursor
	b.topics[topic].Load(cursor)
}

// confirmed loads the topics that a new subscription does not continue. An empty cursor counts only if the application
// itself has just passed it.
func (b *stream) confirmed(passed bool) {
	for topic := range b.topics {
		if cursor, resumes := b.since[topic]; !resumes || passed && cursor == "" {
			b.load(topic)
		}
	}
}

func (b *stream) receive(m backend.Message) {
	n := numberOf(m)
	b.site.world.trace(b.name, "receives", n, m.Topic, m.Cursor)
	switch _, resumes := b.since[m.Topic]; {
	case b.topics[m.Topic] == nil: // the prefix also matches topics that nobody follows
	case resumes:
		b.topics[m.Topic].Receive(n, m.Cursor)
		b.since[m.Topic] = m.Cursor
	default:
		// It continues in a new history, which does not know the keys of the previous one.
		if earlier, again := b.seen[n]; !again || sameHistory(earlier, m.Cursor) {
			b.topics[m.Topic].ReceiveByPrefix(n, m.Cursor)
		}
		b.seen[n] = m.Cursor
	}
}

func sameHistory(a, b string) bool {
	x, _ := channel.ParsePosition(a)
	y, _ := channel.ParsePosition(b)
	return x.Epoch == y.Epoch && x.Epoch != 0
}

// useClient subscribes with the Go client. That fails only when a router without a history rejects the cursors.
func (b *stream) useClient() {
	w, client := b.site.world, b.site.dialBackend(b.host)
	b.keep(func(ctx context.Context) error {
		first, interrupted := true, false
		s := backend.Subscription{Topics: b.patterns, Since: maps.Clone(b.since), OnGap: b.load}
		s.OnInterrupted = func(err error) {
			w.trace(b.name, err)
			interrupted = true
		}
		s.OnSubscribed = func(router string) {
			w.trace(b.name, "subscribes at", router)
			if first || interrupted {
				b.confirmed(first)
			}
			first, interrupted = false, false
		}
		for m, err := range client.Subscribe(ctx, s) {
			if err != nil {
				return err
			}
			b.receive(m)
		}
		return nil
	})
}

// useStub subscribes with generated code, and without a resume token.
func (b *stream) useStub() {
	b.keep(func(ctx context.Context) error {
		conn, err := b.site.network.dialer(b.host)(b.site.seedName())
		if err != nil {
			return err
		}
		defer conn.Close()
		request := &routerv1.SubscribeRequest{}
		for _, pattern := range b.patterns {
			request.Topics = append(request.Topics, &routerv1.TopicSubscription{Pattern: pattern})
		}
		for topic, cursor := range b.since {
			request.Topics = append(request.Topics, &routerv1.TopicSubscription{Pattern: topic, Since: &cursor})
		}
		responses, err := routerv1.NewRouterServiceClient(conn).Subscribe(ctx, request)
		for err == nil {
			var r *routerv1.SubscribeResponse
			r, err = responses.Recv()
			b.handle(r)
		}
		return err
	})
}

func (b *stream) handle(r *routerv1.SubscribeResponse) {
	switch m, resumed := r.GetMessage(), r.GetResumed(); {
	case r.GetSubscribed() != nil:
		b.site.world.trace(b.name, "subscribes at", r.GetSubscribed().GetRouter())
		b.confirmed(true)
	case resumed != nil:
		b.since[resumed.GetTopic()] = resumed.GetCursor()
		if !resumed.GetRecovered() {
			b.load(resumed.GetTopic())
		}
	case m != nil:
		payload := cmp.Or(m.GetPayload().GetJson(), string(m.GetPayload().GetBinary()))
		b.receive(backend.Message{Topic: m.GetTopic(), Cursor: m.GetCursor(), Payload: payload})
	}
}

// eventPage is a page with an EventSource.
type eventPage struct {
	*remote
	lastID   string
	attempts int
}

func (s *site) openEvents(topics ...string) *eventPage {
	p := &eventPage{remote: s.newRemote("events", topics)}
	p.keep(func(ctx context.Context) error { return p.listen(ctx, url.Values{"topic": topics}.Encode()) })
	return p
}

func (p *eventPage) listen(ctx context.Context, query string) error {
	p.attempts++
	edges := p.site.listed()
	if len(edges) == 0 {
		return nil
	}
	conn, err := p.site.network.dial(ctx, p.host, edges[p.attempts%len(edges)].clients)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	const request = "GET /socket/sse?%s HTTP/1.1\r\nHost: skein\r\nAccept: text/event-stream\r\nLast-Event-ID: %s\r\n\r\n"
	fmt.Fprintf(conn, request, query, p.lastID)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	lines, fields := bufio.NewScanner(response.Body), map[string]string{}
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), ": ")
		fields[name] = value
		if lines.Text() == "" {
			p.dispatch(fields)
			clear(fields)
		}
	}
	return lines.Err()
}

func (p *eventPage) dispatch(fields map[string]string) {
	p.site.world.trace(p.name, fields)
	p.lastID = cmp.Or(fields["id"], p.lastID)
	var data struct {
		Topic, Event string
		Payload      struct {
			N      int
			Binary []byte `json:"_skein_b64"` //nolint:tagliatelle // Skein's name
		}
	}
	if json.Unmarshal([]byte(fields["data"]), &data) != nil {
		return // a heartbeat
	}
	switch s := p.topics[data.Topic]; data.Event {
	case "skein:gap":
		p.load(data.Topic)
	case "skein:joined":
		select {
		case <-s.Begun():
		default:
			p.load(data.Topic)
		}
	case "numbered":
		if data.Payload.Binary != nil {
			data.Payload.N = numberOf(backend.Message{Payload: data.Payload.Binary})
		}
		s.Receive(data.Payload.N, "")
	}
}
