//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

const (
	handlerTimeout = time.Second     // for handlers that never respond
	noTimeout      = time.Minute     // for all other handlers; only a busy machine needs it
	moment         = 9 * time.Second // maximum delay of a reply on a busy machine
)

const anyPort = "127.0.0.1:0"

// startHandled starts 2 routers and an edge with these namespaces: plain:* is relayed,
// the handler of each kind decides about KIND:*, and about pushes in KIND:in:*.
func startHandled(t *testing.T, handlers map[string]string, edgeFlags ...string) *fleet {
	t.Helper()
	var text strings.Builder
	text.WriteString("handler_calls: 1024\nhandler_end_at_timeout: true\n") // or each push waits for the one that hangs
	text.WriteString("namespaces:\n  - {topics: 'plain:*', join: open, push: relay}\n")
	for kind, address := range handlers {
		for topics, join := range map[string]string{kind + ":*": "handler", kind + ":in:*": "open"} {
			timeout := noTimeout
			if kind == "slow" || topics == "down:in:*" { // a push waits for a handler that is down
				timeout = handlerTimeout
			}
			fmt.Fprintf(&text, "  - {topics: %q, join: %s, push: handler, handler: %q, timeout: %s}\n", topics, join, address, timeout)
		}
	}
	path := filepath.Join(t.TempDir(), "skein.yaml")
	if err := os.WriteFile(path, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	config := []string{"--config", path}
	return plan{routers: 2, edges: 1, routerFlags: config, edgeFlags: append(edgeFlags, config...)}.start(t)
}

// runAll runs failing clients and streams at the same time, until each has done enough,
// and checks that all sockets stay open.
func runAll(t *testing.T, clients []*failingClient, streams []*stream) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var first, all sync.WaitGroup
	first.Add(len(clients) + len(streams))
	for _, p := range clients {
		all.Go(func() { p.repeat(ctx, t, first.Done) })
	}
	for _, s := range streams {
		all.Go(func() { s.run(ctx, t, first.Done) })
	}
	within(t, 15*moment, "all clients have enough replies", first.Wait)
	stop()
	all.Wait()
	for _, p := range clients {
		t.Logf("%s: %d calls failed", p.name, p.refused)
		p.stays(t, p.name)
	}
	for _, s := range streams {
		s.stays(t, s.topic)
	}
}

func TestFailingHandlersDoNotAffectOthers(t *testing.T) {
	t.Parallel()
	down := process.Addresses(t, 1)[0]
	f := startHandled(t, map[string]string{
		"slow": serveHandler(t, anyPort, stuck{}), "garbage": serveHandler(t, anyPort, &garbled{}), "down": down,
		"good": serveHandler(t, anyPort, newHealthy()),
	}, "--handler-wait-bytes", fmt.Sprint(pushedTopics/2*32, "KiB"))
	e := f.edges[0]
	var slow, garbage, refused []*failingClient
	for _, n := range []string{"1", "2", "3"} {
		slow = append(slow, newFailingClient(t, e, "slow:"+n, replyHanging, replyHanging))
		garbage = append(garbage, newFailingClient(t, e, "garbage:"+n, replyJoinCrashed, replyCrashed))
		refused = append(refused, newFailingClient(t, e, "down:"+n, replyUnavailable+" or "+replyOverloaded, replyUnsent+" or "+replyOverloaded))
	}
	// This client always has more pending pushes than the edge sends to the handler.
	slow = append(slow, newFailingClient(t, e, "slow:4", "", replyHanging))
	good, plain := newStream(t, e, "good:1", true), newStream(t, e, "plain:1", false)

	runAll(t, slices.Concat(slow, garbage, refused), []*stream{good, plain})
	if !slices.ContainsFunc(slow, func(p *failingClient) bool { return p.early > 0 }) {
		t.Error("heartbeats wait for pushes to a slow handler")
	}
	if t.Failed() {
		return
	}
	serveHandler(t, down, newHealthy())
	for _, p := range refused {
		p.recovers(t)
	}
	runAll(t, slices.Concat(slow, garbage), nil)
}

func TestKilledRouterClosesNoSockets(t *testing.T) {
	t.Parallel()
	handler := newHealthy()
	f := startHandled(t, map[string]string{"good": serveHandler(t, anyPort, handler)})
	victim := f.routers[1]
	var requesters []*requester
	var topics [][]string // topics of each requester
	for n := range 4 {
		a, own := newRequester(t, f.edges[0]), []string(nil)
		for _, r := range f.routers {
			own = append(own, f.ownedBy(t, r, fmt.Sprintf("good:%d", n), 3)...)
			own = append(own, f.ownedBy(t, r, fmt.Sprintf("plain:%d", n), 3)...)
		}
		a.must(t, "phx_join", own)
		requesters, topics = append(requesters, a), append(topics, own)
	}

	// The calls of the first requester are in progress when the router is killed. Those
	// of the others may be.
	first := slices.DeleteFunc(slices.Clone(topics[0]), func(topic string) bool { return !strings.HasPrefix(topic, "good:") })
	if err := requesters[0].send("hold", first...); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var busy sync.WaitGroup
	for i, a := range requesters[1:] {
		busy.Go(func() { a.keepPushing(ctx, t, topics[i+1]) })
	}
	within(t, moment, "all calls are in progress", func() {
		for range first {
			<-handler.held
		}
	})
	victim.Kill(t)
	close(handler.release)
	results, err := requesters[0].collect(first...)
	if err != nil {
		t.Error(err)
	}
	for _, v := range results {
		if v.text != replyOK && (!v.retryable() || !slices.Contains(first[3:], v.topic)) {
			t.Errorf("the pending push to %s returns %s", v.topic, v.text)
		}
	}
	t.Logf("pending pushes: %v", results)
	stop()
	busy.Wait()
	for i, a := range requesters {
		a.converges(t, topics[i])
		a.must(t, "phx_join", []string{"good:new", "plain:new"})
	}
	victim.Start(t)
	for i, a := range requesters {
		a.converges(t, topics[i])
	}
	if len(handler.held) > 0 {
		t.Errorf("the handler received %d pushes twice", len(handler.held))
	}
}
