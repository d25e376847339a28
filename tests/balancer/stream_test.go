//go:build e2e

package balancer

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

var streamBeats = flag.Int("stream-beats", 0, "heartbeats of 15 s for which streams stay idle; 5 is above the timeouts of the load balancers")

// stream is a response with server-sent events.
type stream struct {
	*http.Response
	lines *bufio.Scanner
}

// openStream sends the request of EventSource.
func openStream(t *testing.T, lb *balancer, query string) stream {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+lb.listen+"/socket/sse?"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{"Accept": {"text/event-stream"}, "Origin": {"http://" + lb.listen}}
	response, err := (&http.Transport{}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	if h := response.Header; response.StatusCode != http.StatusOK || h.Get("Content-Type") != "text/event-stream" ||
		h.Get("Access-Control-Allow-Origin") != "http://"+lb.listen || h.Get("Access-Control-Allow-Credentials") != "true" {
		t.Fatalf("got %s with %v, which stops EventSource", response.Status, h)
	}
	return stream{response, bufio.NewScanner(response.Body)}
}

// await reads until a line begins with the prefix and contains the text.
func (s stream) await(t *testing.T, prefix, text string) {
	t.Helper()
	for s.lines.Scan() {
		if line := s.lines.Text(); strings.HasPrefix(line, prefix) && strings.Contains(line, text) {
			return
		}
	}
	t.Fatalf("the stream has ended before %s%s: %v", prefix, text, s.lines.Err())
}

// Each configuration passes events on, keeps an idle stream open, and reports its end.
func TestStreams(t *testing.T) {
	t.Parallel()
	for _, proxied := range []bool{false, true} {
		flags := []string{"--sse", fmt.Sprint("--proxy-protocol=", proxied)}
		if *streamBeats == 0 {
			flags = append(flags, "--idle-timeout=6s")
		}
		fleet := plan{edgeFlags: flags}.start(t)
		fleet.startEdges(t, 1)
		for i, w := range configs() {
			if w.proxied == proxied {
				t.Run(w.name, func(t *testing.T) {
					t.Parallel()
					carriesStream(t, w.start(t, fleet.hosts()), fmt.Sprint("presence:", i))
				})
			}
		}
	}
}

func carriesStream(t *testing.T, lb *balancer, topic string) {
	t.Helper()
	reader := openStream(t, lb, "topic=room:1&topic="+topic)
	for range max(*streamBeats, 1) {
		reader.await(t, ":", "")
	}
	c, response, err := wsclient.Upgrade(t.Context(), lb.listen, wsclient.Path, nil)
	if err != nil || c == nil {
		t.Fatalf("connect: %d, %v", response.Status, err)
	}
	defer func() { _ = c.Close() }()
	join(t, c)
	if err := c.Text(`["1","2","room:1","said",{"in":"` + topic + `"}]`); err != nil {
		t.Fatal(err)
	}
	sent := time.Now()
	reader.await(t, "data: ", `{"in":"`+topic+`"}`)
	t.Logf("the event arrived after %s", time.Since(sent))

	ada := openStream(t, lb, "user_id=ada&topic="+topic)
	reader.await(t, "data: ", `"joins":{"ada"`)
	_ = ada.Body.Close()
	left := time.Now()
	reader.await(t, "data: ", `"leaves":{"ada"`)
	t.Logf("the client left the presence list after %s", time.Since(left))
}

func TestEventSourceRetriesWithoutEdges(t *testing.T) {
	t.Parallel()
	nobody := newHost()
	behindHAProxy := launch(t, process.Root()+"/deploy/haproxy/http.cfg", "EDGE_1="+nobody)
	behindHAProxy.awaitOpen(t)
	for _, lb := range []*balancer{behindHAProxy, nginx(t, "http.conf", []string{nobody})} {
		process.Eventually(t, timeout, lb.ID+" sets the time until the next attempt", func() bool {
			body, err := io.ReadAll(openStream(t, lb, "topic=room:1").Body)
			return err == nil && string(body) == "retry: 2000\n"
		})
		response, err := (&http.Client{Timeout: timeout}).Get("http://" + lb.listen + "/socket/sse?topic=room:1")
		if err != nil {
			t.Fatal(err)
		}
		if _ = response.Body.Close(); response.StatusCode < http.StatusInternalServerError {
			t.Errorf("%s: curl gets %s, want an error", lb.ID, response.Status)
		}
	}
}
