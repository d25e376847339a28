//go:build bench && linux

package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// lateness is the time after the end of a slice at which a missing delivery or reply counts as lost.
const lateness = 20 * time.Second

// generator offers a [workload] to Skein or Centrifugo. The messages of each topic are numbered, and every
// socket must receive each of them once, and in order.
type generator struct {
	workload
	protocol
	began      time.Time
	rooms      []*room
	publishers []func(context.Context) error // each call publishes one message
	alarms     []*rawio.Alarm                // one for each publisher

	failed     context.Context // its cause is the first fault
	fail       context.CancelCauseFunc
	deliveries atomic.Int64 // that are due
	replies    atomic.Int64 // likewise
}

// room is one topic. Only one publisher sends to it.
type room struct {
	topic   string
	sent    int
	members []*member
}

// member is a socket in a room.
type member struct {
	socket    *wsclient.Conn
	topic     string
	received  int
	latencies []float64     // in the present slice, in milliseconds
	underway  chan struct{} // has an element for each own push that has not come back; nil if it does not push
}

// newGenerator returns when all sockets have joined. Those of each topic alternate between the edges.
func newGenerator(t *testing.T, w workload, p protocol, s *server, apiKey string) *generator {
	t.Helper()
	g := &generator{workload: w, protocol: p, began: time.Now()}
	g.failed, g.fail = context.WithCancelCause(t.Context())
	for i := range sized(w.topics) {
		r := &room{topic: fmt.Sprint(w.namespace, ":", i)}
		for j := range w.sockets {
			r.members = append(r.members, g.join(t, s.listen[(i+j)%len(s.listen)], r.topic, j == 0 && w.window > 0))
		}
		g.rooms = append(g.rooms, r)
		if w.window > 0 {
			g.publishers = append(g.publishers, func(ctx context.Context) error { return g.pushTo(ctx, r) })
		}
	}
	if w.window == 0 && w.grpc {
		g.addBackend(grpcBackend(t, p, s.grpc, apiKey))
	} else if w.window == 0 {
		g.addBackend(httpBackend(t, p, s.http[0], apiKey))
	}
	for range g.publishers {
		alarm, err := rawio.NewAlarm(g.failed)
		check(t, err)
		g.alarms = append(g.alarms, alarm)
	}
	g.run(t, 0)
	return g
}

func (g *generator) join(t *testing.T, edge, topic string, pushes bool) *member {
	t.Helper()
	socket, response, err := wsclient.Upgrade(t.Context(), edge, g.path(), nil)
	check(t, err)
	if socket == nil {
		t.Fatalf("upgrade: status %d: %s", response.Status, response.Body)
	}
	t.Cleanup(func() { socket.Close() })
	m := &member{socket: socket, topic: topic}
	if pushes {
		m.underway = make(chan struct{}, g.window)
	}
	for _, request := range g.joins(topic, g.hasHistory()) {
		g.replies.Add(1)
		check(t, socket.Text(request))
	}
	go func() { g.fail(fmt.Errorf("a socket in %s: %w", topic, g.listen(m))) }()
	return m
}

// listen reads until the socket ends, or receives something wrong.
func (g *generator) listen(m *member) error {
	for {
		_, frame, err := m.socket.Read()
		if err != nil {
			return err
		}
		now := time.Since(g.began)
		for message := range bytes.Lines(frame) { // Centrifugo joins messages with line feeds
			topic, accepted, err := g.read(m.socket, bytes.TrimSpace(message))
			if topic != nil {
				err = g.deliver(m, topic, message, now)
			} else if accepted {
				g.replies.Add(-1)
			}
			if err != nil {
				return err
			}
		}
	}
}

func (g *generator) deliver(m *member, topic, message []byte, now time.Duration) error {
	number, sent, ok := stampOf(message)
	if !ok || string(topic) != m.topic || number != m.received+1 {
		return fmt.Errorf("after message %d, received %s", m.received, message)
	}
	m.received++
	m.latencies = append(m.latencies, (now-sent).Seconds()*1e3)
	if m.underway != nil {
		<-m.underway
	}
	g.deliveries.Add(-1)
	return nil
}

// next returns the payload of a room's next message, and expects its deliveries.
func (g *generator) next(r *room) string {
	r.sent++
	g.deliveries.Add(int64(len(r.members)))
	const digits = payloadBytes - len(`{"stamp":"/"}`) - 20
	return fmt.Sprintf(`{"stamp":"%020d/%0*d"}`, r.sent, digits, time.Since(g.began))
}

// stampOf finds the number of a message, and the time at which it was sent.
func stampOf(message []byte) (number int, sent time.Duration, ok bool) {
	_, rest, _ := bytes.Cut(message, []byte(`{"stamp":"`))
	stamp, _, _ := bytes.Cut(rest, []byte(`"}`))
	first, second, _ := bytes.Cut(stamp, []byte("/"))
	number, err := strconv.Atoi(string(first))
	nanos, err2 := strconv.ParseInt(string(bytes.TrimLeft(second, "0")), 10, 64)
	return number, time.Duration(nanos), err == nil && err2 == nil && len(stamp)+len(`{"stamp":""}`) == payloadBytes
}

func (g *generator) pushTo(ctx context.Context, r *room) error {
	from := r.members[0]
	select {
	case from.underway <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	g.replies.Add(1)
	payload := g.next(r)
	return from.socket.Text(g.push(r.sent, r.topic, payload))
}

// addBackend shares the rooms among concurrent callers of the API.
func (g *generator) addBackend(publish backend) {
	for first := range min(concurrentCalls, len(g.rooms)) {
		turn := first
		g.publishers = append(g.publishers, func(ctx context.Context) error {
			r := g.rooms[turn]
			if turn += concurrentCalls; turn >= len(g.rooms) {
				turn = first
			}
			return publish(ctx, r.topic, g.next(r))
		})
	}
}

// httpBackend publishes over connections that it keeps open.
func httpBackend(t *testing.T, p protocol, address, apiKey string) backend {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: concurrentCalls}}
	t.Cleanup(client.CloseIdleConnections)

	return func(ctx context.Context, topic, payload string) error {
		path, body, header := p.publish(topic, payload, apiKey)
		return post(ctx, client, "http://"+address+path, body, header)
	}
}

func post(ctx context.Context, client *http.Client, url, body string, header http.Header) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = header
	header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	// Centrifugo reports errors with status 200.
	if response.StatusCode != http.StatusOK || bytes.Contains(text, []byte(`"error":`)) {
		return fmt.Errorf("publish: %s: %s", response.Status, text)
	}
	return err
}

// run publishes for the given time, and waits for all replies and deliveries. It returns the latency of each delivery.
func (g *generator) run(t *testing.T, d time.Duration) (latencies []float64) {
	t.Helper()
	ctx, cancel := context.WithTimeoutCause(g.failed, d+lateness, errors.New("the server has stopped delivering"))
	defer cancel()
	began := time.Now()
	var publishing sync.WaitGroup
	for i, publish := range g.publishers {
		publishing.Go(func() {
			for n := i; g.awaitTurn(ctx, began, d, n); n += len(g.publishers) {
				if err := publish(ctx); err != nil {
					g.fail(err)
				}
			}
		})
	}
	publishing.Wait()
	for ctx.Err() == nil && (g.deliveries.Load() != 0 || g.replies.Load() != 0) {
		wait.Sleep(ctx, time.Millisecond)
	}
	if ctx.Err() != nil {
		t.Fatalf("%v; %d deliveries and %d replies are missing", context.Cause(ctx), g.deliveries.Load(), g.replies.Load())
	}
	for _, r := range g.rooms {
		for _, m := range r.members {
			latencies, m.latencies = append(latencies, m.latencies...), m.latencies[:0]
		}
	}
	return latencies
}

// awaitTurn returns when the n-th message of a slice is due, or returns false if the slice has ended.
func (g *generator) awaitTurn(ctx context.Context, began time.Time, d time.Duration, n int) bool {
	if g.rate == 0 {
		return time.Since(began) < d && ctx.Err() == nil
	}
	due := time.Duration(n) * time.Second / time.Duration(sized(g.rate))
	if due >= d {
		return false
	}
	if err := g.alarms[n%len(g.alarms)].Sleep(time.Until(began.Add(due))); err != nil {
		g.fail(err)
	}
	return ctx.Err() == nil
}
