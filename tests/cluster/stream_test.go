package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// eventSource reads server-sent events through a load balancer, and reconnects like a browser.
type eventSource struct {
	mu       sync.Mutex       // guards the fields below
	numbers  map[string][]int // by topic
	events   map[string]int   // counts by name
	comments int
	edge     string // address of the latest one
	stopped  int    // the status after which it has given up, or 0
}

func (s *eventSource) runs() bool { return s.stopped == 0 }

func (s *eventSource) stop(status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = status
}

func (b *balancer) eventSource(ctx context.Context, running *sync.WaitGroup, query string) *eventSource {
	s := &eventSource{numbers: map[string][]int{}, events: map[string]int{}}
	running.Go(func() {
		for id, retry := "", time.Second; ctx.Err() == nil && s.is(s.runs); time.Sleep(retry) { // virtual time
			conn, edge, err := b.dial(ctx, "10.9.9.9")
			if err != nil {
				continue
			}
			stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
			fmt.Fprintf(conn, "GET /socket/sse?%s HTTP/1.1\r\nHost: skein\r\nAccept: text/event-stream\r\nLast-Event-ID: %s\r\n\r\n", query, id)
			if response, err := http.ReadResponse(bufio.NewReader(conn), nil); err == nil && response.StatusCode != http.StatusOK {
				s.stop(response.StatusCode)
			} else if err == nil {
				s.read(bufio.NewReader(response.Body), edge, &id, &retry)
			}
			stop()
			_ = conn.Close()
		}
	})
	return s
}

func (s *eventSource) read(body *bufio.Reader, edge string, id *string, retry *time.Duration) {
	fields := map[string]string{"id": *id}
	for line, err := body.ReadString('\n'); err == nil; line, err = body.ReadString('\n') {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		s.mu.Lock()
		switch s.edge, fields[name] = edge, value; name {
		case ":":
			s.comments++
		case "retry":
			millis, _ := strconv.Atoi(value)
			*retry = time.Duration(millis) * time.Millisecond
		case "":
			var data struct {
				Topic   string
				Payload struct{ N int }
			}
			if s.events[fields["event"]]++; json.Unmarshal([]byte(fields["data"]), &data) == nil && data.Payload.N > 0 {
				s.numbers[data.Topic] = append(s.numbers[data.Topic], data.Payload.N)
			}
			*id, fields = fields["id"], map[string]string{"id": fields["id"]}
		}
		s.mu.Unlock()
	}
}

func (s *eventSource) is(check func() bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return check()
}

// streaming runs a fleet with clients that read the topics room:1 and room:2.
func streaming(t *testing.T, edges, clients int, f func(c *fleet, sources []*eventSource)) {
	t.Helper()
	run(t, size{edges: edges, routers: 2, presence: 1, history: 1000, planning: quick(), delay: 3 * time.Second}, func(c *fleet) {
		b := c.balance()
		defer b.end()
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(c.t.Context())
		defer cancel()
		time.Sleep(5 * time.Second) // virtual time: the planner knows the fleet
		var sources []*eventSource
		for range clients {
			s := b.eventSource(ctx, &running, "topic=room:1&topic=room:2")
			eventually(c.t, time.Minute, "the stream is open", func() bool { return s.is(func() bool { return s.events["skein:joined"] == 2 }) })
			sources = append(sources, s)
		}
		f(c, sources)

		for _, s := range sources {
			if !s.is(s.runs) {
				c.t.Errorf("status %d stops EventSource", s.stopped)
			}
		}
	})
}

func TestAnIdleStreamStaysOpen(t *testing.T) {
	t.Parallel()
	streaming(t, 1, 1, func(c *fleet, sources []*eventSource) {
		time.Sleep(155 * time.Second) // virtual time: above the timeouts for responses and for idle sockets
		if s := sources[0]; !s.is(func() bool { return s.comments == 10 && s.events["skein:joined"] == 2 }) {
			c.t.Errorf("got %d heartbeats and the events %v", s.comments, s.events)
		}
	})
}

func TestStreamsAreRebalanced(t *testing.T) {
	t.Parallel()
	streaming(t, 1, 20, func(c *fleet, sources []*eventSource) {
		added := c.addEdge("added")
		eventually(c.t, 5*time.Minute, "streams have moved to the new edge", func() bool {
			return len(slices.DeleteFunc(slices.Clone(sources), func(s *eventSource) bool { return s.is(func() bool { return s.edge != added.clients }) })) >= 5
		})
	})
}

func TestStreamsLoseNothingWhileProcessesRestart(t *testing.T) {
	t.Parallel()
	streaming(t, 3, 9, func(c *fleet, sources []*eventSource) {
		edges := c.listed()
		sender := c.connect(edges[0])
		var publishers []*publisher
		for _, topic := range []string{"room:1", "room:2"} {
			sender.join(topic)
			publishers = append(publishers, sender.publisher(topic, "entry"))
			publishers[len(publishers)-1].begin(200 * time.Millisecond)
		}
		c.restartEdge(edges[1])
		for _, r := range slices.Clone(c.routers) {
			c.restart(r)
			c.converged(2)
		}
		c.killEdge(edges[2])
		time.Sleep(5 * time.Second) // virtual time: streams resume while the publishers continue
		for _, p := range publishers {
			p.end()
		}
		time.Sleep(30 * time.Second) // virtual time: all streams catch up
		for _, p := range publishers {
			want := make([]int, p.pushed())
			for i := range want {
				want[i] = i + 1
			}
			for _, s := range sources {
				s.mu.Lock()
				if got := s.numbers[p.topic]; !slices.Equal(got, want) || s.events["skein:gap"] > 0 {
					c.t.Errorf("%s: %s; the events are %v", p.topic, difference(got, want), s.events)
				}
				s.mu.Unlock()
			}
		}
		if !slices.ContainsFunc(sources, func(s *eventSource) bool { return s.is(func() bool { return s.events["skein:disconnected"] > 0 }) }) {
			c.t.Error("no stream was moved")
		}
	})
}
