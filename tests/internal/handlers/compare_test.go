//go:build e2e

package handlers

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/skein-mesh/skein/tests/process"
)

var secret = "whsec_" + strings.Repeat("test", 8)

func TestCallsAreAsInTheRelease(t *testing.T) {
	for _, s := range servers {
		setups := []setup{traced}
		if s.name == "node" || s.name == "grpc" {
			setups = append(setups, untraced, fleet)
		}
		for _, how := range setups {
			t.Run(s.name+"/"+how.name, func(t *testing.T) {
				t.Parallel()
				compareCalls(t, s.start(t), how)
			})
		}
	}
}

func compareCalls(t *testing.T, b *backend, how setup) {
	scenarios := scenariosOf(b.server)
	var namespaces []string
	for _, c := range scenarios {
		namespaces = append(namespaces, c.name)
	}
	sides := how.start(t, b, namespaces)

	var clients [2][]*client
	var running sync.WaitGroup
	for i, s := range sides {
		for _, namespace := range namespaces {
			c := s.connect(t, namespace)
			clients[i] = append(clients[i], c)
			running.Go(func() { c.prepare(b) })
		}
	}
	running.Wait()

	before := [2]tally{sides[0].metrics(t), sides[1].metrics(t)}
	for i := range sides {
		for n, c := range clients[i] {
			running.Go(func() { scenarios[n].play(c) })
		}
	}
	running.Wait()
	compare(t, "metrics", growth(t, sides, before))

	var frames, requests, spans [2]tally
	for i, s := range sides {
		frames[i] = tally{}
		for _, c := range clients[i] {
			for n, frame := range c.frames {
				frames[i].add(fmt.Sprint(n, " ", frame), 1)
			}
			c.conn.Close()
		}

		s.stop(t)
		requests[i] = describeRequests(t, b, s)
		spans[i] = s.collector.describe()
	}

	compare(t, "frames", frames)
	compare(t, "requests", requests)
	if how.traceRatio > 0 || len(spans[1]) > 0 {
		compare(t, "spans", spans)
	}
}

func (s scenario) play(c *client) {
	c.expect("before", respond(200, usual))

	topic, event := c.topic, "unusual"
	if strings.HasPrefix(s.name, "join") {
		topic, event = s.name+":2", "phx_join"
	}
	frame := c.call(topic, event, s.script)
	if succeeded(frame) != s.ok {
		c.t.Errorf("%s: got %.300s", s.name, frame)
	}

	if crashed(frame) {
		c.expect("phx_join", script{})
	}
	c.expect("after", respond(200, usual))
}

// growth returns how the metrics have changed. A process may count a call after its reply, so it waits for
// both sides to agree.
func growth(t *testing.T, sides [2]*side, before [2]tally) (grown [2]tally) {
	pace := time.NewTicker(2 * time.Second)
	defer pace.Stop()

	for deadline := time.Now().Add(process.Patience); ; <-pace.C {
		for i, s := range sides {
			grown[i] = s.metrics(t)
			for series, value := range before[i] {
				grown[i][series] -= value
			}
		}
		if differences(grown[0], grown[1]) == nil || time.Now().After(deadline) {
			return grown
		}
	}
}

// describeRequests also checks the signatures, and replaces the ids of each traceparent by the name of its span.
func describeRequests(t *testing.T, b *backend, s *side) tally {
	verifier, err := webhooks.NewWebhook(secret)
	must(t, err)

	all := tally{}
	for _, r := range b.requests(t, s) {
		if strings.Contains(r.Body, warmUp) || leaving.MatchString(r.Path) {
			continue
		}

		header := http.Header{}
		var lines []string
		for _, line := range r.Headers {
			name, value, _ := strings.Cut(line, ": ")
			name = strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(name, "HTTP_"), "_", "-"))
			header.Add(name, value)

			switch name {
			case "connection": // the time decides whether calls share connections
			case "traceparent":
				parts := strings.Split(value, "-")
				lines = append(lines, fmt.Sprintf("parent %s with flags %s", s.collector.nameOf(parts[2]), parts[3]))
			default:
				lines = append(lines, line)
			}
		}
		slices.Sort(lines) // their order means nothing

		if err := verifier.Verify([]byte(r.Body), header); err != nil && b.scheme != "grpc" {
			t.Errorf("%s: %v", r.Path, err)
		}
		all.add(fmt.Sprintf("%s %q %s", r.Path, lines, r.Body), 1)
	}
	return all
}
