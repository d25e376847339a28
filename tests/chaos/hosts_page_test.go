//go:build e2e

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// A page leaves an edge that sends nothing, or does not reply to a join, for these times.
const (
	silenceLimit = 5 * time.Second
	joinLimit    = 15 * time.Second
)

// page is a client that resumes as in docs/compatibility.md. Like plain phoenix.js, it accepts
// every frame, so it hides no fault of an edge.
type page struct {
	ledger  *ledger
	name    string
	screens []*screen
}

func (l *ledger) newPage(name string, topics []string) *page {
	p := &page{ledger: l, name: name}
	for _, topic := range topics {
		p.screens = append(p.screens, &screen{Page: name, Topic: topic})
	}
	l.locked(func() { l.Screens = append(l.Screens, p.screens...) })
	return p
}

// visit uses one of the edges until ctx ends. After each failure, it tries the next one.
func (p *page) visit(ctx context.Context, edges func() []string, push func() bool) {
	for attempt := 0; ctx.Err() == nil; attempt++ {
		list := edges()
		p.connect(ctx, list[attempt%len(list)], push)
		wait.Sleep(ctx, 300*time.Millisecond)
	}
}

// connect returns when the connection has failed, or ctx has ended.
func (p *page) connect(ctx context.Context, address string, push func() bool) {
	dialer := net.Dialer{Timeout: 2 * time.Second}
	tcp, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	hangUp := func() { _ = tcp.Close() } // it may be closed already
	defer hangUp()
	defer context.AfterFunc(ctx, hangUp)()
	watchdog := time.AfterFunc(silenceLimit, hangUp)
	defer watchdog.Stop()
	conn, _, _ := wsclient.UpgradeOver(tcp, address, wsclient.Path, nil) // edges fail and refuse on purpose
	if conn == nil {
		return
	}
	c := &connection{page: p, conn: conn, address: address, joins: map[*screen]*join{}, pushes: map[string]*message{}}
	defer p.ledger.locked(func() {
		for _, s := range p.screens {
			s.Joined = false
		}
	})
	frames := make(chan []byte)
	go func() {
		defer close(frames)
		for _, data, err := conn.Read(); err == nil; _, data, err = conn.Read() {
			watchdog.Reset(silenceLimit)
			frames <- data
		}
	}()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for c.tick(false); ; {
		select {
		case <-ticker.C:
			c.tick(push())
		case data, open := <-frames:
			if !open {
				return
			}
			p.ledger.locked(func() { c.receive(data) })
		}
	}
}

// connection is one WebSocket of a page. One goroutine uses it.
type connection struct {
	*page

	conn    *wsclient.Conn
	address string
	refs    int
	ticks   int
	joins   map[*screen]*join   // nil after an error of the channel
	pushes  map[string]*message // by ref
}

type join struct {
	ref  string
	sent time.Time
}

func (c *connection) nextRef() string {
	c.refs++
	return strconv.Itoa(c.refs)
}

func (c *connection) send(frame ...any) {
	data, err := json.Marshal(frame)
	if err != nil || c.conn.Send(wsclient.Text, data) != nil {
		_ = c.conn.Close() // the reader ends the connection
	}
}

// tick sends a heartbeat, the missing joins, and possibly a push.
func (c *connection) tick(push bool) {
	c.ticks++
	c.send(nil, c.nextRef(), "phoenix", "heartbeat", struct{}{})
	for i, s := range c.screens {
		switch j := c.joins[s]; {
		case j == nil:
			var since any
			if s.Cursor != "" {
				since = s.Cursor
			}
			ref := c.nextRef()
			c.joins[s] = &join{ref, time.Now()}
			c.send(ref, ref, s.Topic, "phx_join", map[string]any{"_skein": map[string]any{"since": since}})
		case !s.Joined && time.Since(j.sent) > joinLimit:
			_ = c.conn.Close() // the reader ends the connection
		case s.Joined && push && i == c.ticks%len(c.screens):
			ref, m := c.nextRef(), c.ledger.store(s.Topic, "page "+c.name)
			c.pushes[ref] = m
			c.send(j.ref, ref, s.Topic, "row", map[string]any{"id": m.ID, "_skein": map[string]any{"key": fmt.Sprint(m.ID)}})
		}
	}
}

// receive handles a frame under the lock of the ledger. A frame that it cannot read counts as lost.
func (c *connection) receive(data []byte) {
	var joinRef, ref, topic, event string
	var payload struct {
		ID       int    `json:"id"`
		Cursor   string `json:"cursor"`
		Status   string `json:"status"`
		Response struct {
			Skein struct {
				Cursor    string `json:"cursor"`
				Recovered bool   `json:"recovered"`
			} `json:"_skein"` //nolint:tagliatelle // the protocol has this name
		} `json:"response"`
	}
	if json.Unmarshal(data, &[]any{&joinRef, &ref, &topic, &event, &payload}) != nil {
		return
	}
	if m := c.pushes[ref]; m != nil && payload.Status == "ok" {
		m.Acknowledged, m.Through = c.ledger.now(), c.address
	}
	for s, j := range c.joins {
		if s.Topic != topic || joinRef != "" && joinRef != j.ref {
			continue
		}
		switch joinReply := event == "phx_reply" && ref == j.ref; {
		case joinReply && payload.Status == "ok":
			reply := payload.Response.Skein
			if s.Cursor == "" || !reply.Recovered {
				s.Loads = append(s.Loads, load{At: c.ledger.now(), Cursor: reply.Cursor})
			}
			s.Joined, s.Cursor = true, reply.Cursor
		case joinReply || event == "phx_error" || event == "phx_close":
			s.Joined = false
			delete(c.joins, s)
		case s.Joined && event == "skein:cursor":
			s.Cursor = payload.Cursor
		case s.Joined && event == "row":
			latest := &s.Loads[len(s.Loads)-1]
			latest.Received = append(latest.Received, receipt{payload.ID, ref, c.ledger.now()})
			s.Cursor = ref
		}
	}
}
