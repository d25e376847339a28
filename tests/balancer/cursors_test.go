//go:build e2e

package balancer

import (
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	skein "github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/tests/wsclient"
)

var cursorTime = flag.Duration("cursors", 0, "length of TestDelayOfChatBehindCursors, such as 60s; 0 skips it")

const (
	cursors  = 30
	linkRate = 16_000 // bytes per second: 128 kbit/s
)

// board is a fleet in which cursors move, and one edge behind HAProxy.
type board struct {
	t       *testing.T
	backend *skein.Client
	direct  string // address of the edge
	proxied string
}

func startBoard(t *testing.T) *board {
	t.Helper()
	rules := []string{"--namespaces", `[{topics: board, join: open, push: relay, latest_events: [cursor]}]`}
	f := plan{routerFlags: rules, edgeFlags: rules}.start(t)
	f.startEdges(t, 1)
	backend, err := skein.New(f.routers, skein.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = backend.Close() })
	return &board{t, backend, f.hosts()[0] + ":" + clientPort, haproxy(t, "http.cfg", f.hosts()).listen}
}

// publish moves each cursor, or sends a chat message. Both have the number n.
func (b *board) publish(event string, n int64) {
	messages := []skein.Message{{Topic: "board", Event: event, Payload: map[string]int64{"n": n}}}
	if event == "cursor" {
		messages = nil
		for i := range cursors {
			user := fmt.Sprint("user-", i)
			payload := map[string]any{"from": user, "x": 123.5, "y": 456.5, "n": n}
			messages = append(messages, skein.Message{Topic: "board", Event: event, Payload: payload, LatestKey: user})
		}
	}
	results, err := b.backend.PublishBatch(b.t.Context(), messages)
	if err != nil {
		b.t.Errorf("publish %s: %v: %v", event, err, results)
	}
}

// slowLink reads at linkRate. All buffers before it are those of the kernel and of the proxy.
type slowLink struct {
	net.Conn
	free time.Time
}

func (l *slowLink) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p[:min(len(p), 1024)])
	if idle := time.Now().Add(-20 * time.Millisecond); l.free.Before(idle) {
		l.free = idle
	}
	l.free = l.free.Add(time.Duration(n) * time.Second / linkRate)
	<-time.After(time.Until(l.free))
	return n, err
}

// reader has joined the board, and the edge has its first pong.
type reader struct {
	*wsclient.Conn
	t     *testing.T
	bytes int
}

func (b *board) join(address string, slow bool) *reader {
	b.t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		b.t.Fatal(err)
	}
	if slow {
		conn = &slowLink{Conn: conn}
	}
	ws, response, err := wsclient.UpgradeOver(conn, address, wsclient.Path, nil)
	if ws == nil {
		b.t.Fatalf("status %d: %v", response.Status, err)
	}
	b.t.Cleanup(func() { _ = ws.Close() })
	r := &reader{Conn: ws, t: b.t}
	for _, message := range []string{`["1","1","board","phx_join",{}]`, heartbeat} {
		_ = ws.Text(message)
		r.next()
	}
	r.bytes = 0
	return r
}

const heartbeat = `[null,"2","phoenix","heartbeat",{}]`

func (r *reader) next() (event string, n int64) {
	r.t.Helper()
	_ = r.SetReadDeadline(time.Now().Add(time.Minute))
	_, data, err := r.Read()
	var payload struct{ N int64 }
	if err != nil || json.Unmarshal(data, &[]any{nil, nil, nil, &event, &payload}) != nil || strings.Contains(string(data), `"error"`) {
		r.t.Fatalf("read %q: %v", data, err)
	}
	r.bytes += len(data) + 2
	return event, payload.N
}

// The reader reads nothing during 400 moves, so the result does not depend on speed.
func TestFewCursorsAreBeforeTheChatBehindHAProxy(t *testing.T) {
	t.Parallel()
	const moves = 400
	b := startBoard(t)
	r, began := b.join(b.proxied, false), time.Now()
	for n := range int64(moves) {
		b.publish("cursor", n+1)
	}
	b.publish("chat", 0)
	witness := b.join(b.proxied, false) // its broadcast shows that the edge has delivered the chat
	b.publish("end", 0)
	for event := ""; event != "end"; {
		event, _ = witness.next()
	}
	limit := 3*linkRate + int(time.Since(began).Seconds())<<10 // some values pass without pongs
	for complete, chat := 0, false; complete < cursors || !chat; {
		switch event, n := r.next(); {
		case event == "chat":
			if chat = true; r.bytes > limit {
				t.Errorf("the chat was behind %d bytes", r.bytes)
			}
		case n == moves:
			complete++
		}
	}
}

func TestDelayOfChatBehindCursors(t *testing.T) {
	if *cursorTime == 0 {
		t.Skip("it measures time; set -cursors")
	}
	b := startBoard(t)
	for name, address := range map[string]string{"direct": b.direct, "HAProxy": b.proxied} {
		r, done := b.join(address, true), make(chan struct{})
		go func() {
			defer close(done)
			tick := time.NewTicker(time.Second / 30)
			defer tick.Stop()
			for i, end := 0, time.Now().Add(*cursorTime); time.Now().Before(end); i++ {
				b.publish("cursor", (<-tick.C).UnixMilli())
				if i%10 == 0 {
					b.publish("chat", time.Now().UnixMilli())
				}
				if i%900 == 0 {
					_ = r.Text(heartbeat)
				}
			}
			b.publish("end", 0)
		}()
		delays, late := map[string]time.Duration{}, time.Duration(0)
		for event, n := r.next(); event != "end"; event, n = r.next() {
			if delay := time.Since(time.UnixMilli(n)); n > 0 {
				delays[event], late = max(delays[event], delay), delay
			}
		}
		<-done
		_ = r.Close()
		t.Logf("%s: the chat was at most %s late, cursors %s, and the last message %s", name, delays["chat"], delays["cursor"], late)
		if delays["chat"] > 3*time.Second {
			t.Errorf("%s: the chat was more than 3 s late", name)
		}
	}
}
