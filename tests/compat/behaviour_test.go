//go:build e2e

package compat

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// visit is something that a client does, and that makes Skein call a handler.
type visit struct {
	name      string
	since     releaseNumber // the first one that serves it
	namespace string        // without its handler; empty for a visit that needs the connect handler
	result    func(t *testing.T, edge string) string
}

var visits = []visit{
	{"handshake", 1, "", statusOf("/guarded/websocket?vsn=2.0.0", "",
		"Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==")},
	{"long-poll", 1, "", statusOf("/guarded/longpoll?vsn=2.0.0", "")},
	{"EventSource", 3, "", statusOf("/guarded/sse?topic=open", "", "Accept: text/event-stream")},
	{"join", 1, "topics: join, join: handler", replyTo(`["1","1","join","phx_join",{}]`)},
	{"resume", 1, "topics: resume, join: handler, history: {size: 1}", replyTo(`["1","1","resume","phx_join",{"_skein":{"since":null}}]`)},
	{"push", 1, "topics: push, push: handler", replyTo(`["1","1","push","phx_join",{}]`, `["1","2","push","e",{}]`)},
	{"send", 3, "topics: send, push: handler", replyTo(`["1","1","send","phx_join",{}]`, `["1","2;key=k","send","e",{}]`)},
	{"stream", 3, "topics: stream, join: handler, history: {size: 1}", statusOf("/socket/sse?topic=stream", "")},
	{"Supabase join", 2, "topics: 'realtime:join', dialect: supabase, join: handler", broadcastTo("join")},
	{"Supabase push", 2, "topics: 'realtime:push', dialect: supabase, push: handler", broadcastTo("push")},
}

func broadcastTo(topic string) func(*testing.T, string) string {
	return statusOf("/realtime/v1/api/broadcast", fmt.Sprintf(`{"messages":[{"topic":%q,"event":"e","payload":{}}]}`, topic))
}

func statusOf(path, body string, headers ...string) func(*testing.T, string) string {
	return func(t *testing.T, edge string) string {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+edge+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if body != "" {
			r.Method = http.MethodPost
		}
		for _, header := range headers {
			name, value, _ := strings.Cut(header, ": ")
			r.Header.Set(name, value)
		}
		resp, err := new(http.Transport).RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		return strconv.Itoa(resp.StatusCode)
	}
}

// random matches epochs, and the time to wait, which 0.4.0 has added to some replies.
var random = regexp.MustCompile(`s:\w+:|,"retry_after_ms":\d+`)

// replyTo sends frames one after the other. Its result is the frame that follows the last one.
func replyTo(frames ...string) func(*testing.T, string) string {
	return func(t *testing.T, edge string) (reply string) {
		c := connect(t, &fleet{clients: []string{edge}}, "")
		for _, frame := range frames {
			reply = exchange(t, c, frame, 1)[0]
		}
		return random.ReplaceAllString(reply, "")
	}
}

// observe returns the result of each visit that the programs serve. Each namespace has its own
// handler, so that its result does not depend on the failures of others.
func observe(t *testing.T, a application, programs, config string) []string {
	version := releaseOf(t, programs)
	config += fmt.Sprintf("mounts: [{path: /guarded, connect: handler}]\nconnect_handler: %q\nconnect_timeout: %s\n", a.start(t), a.timeout())
	if version >= 2 {
		config += "supabase: true\n"
	}
	if version >= 3 {
		config += "sse: true\n"
	}
	config += "namespaces:\n- {topics: open}\n"
	byHandler := map[string][]int{}
	for i, v := range visits {
		if version < v.since {
			continue
		}
		byHandler[v.namespace] = append(byHandler[v.namespace], i)
		if v.namespace != "" {
			config += fmt.Sprintf("- {%s, handler: %q, timeout: %s}\n", v.namespace, a.start(t), a.timeout())
		}
	}
	edge, _ := startDev(t, programs, config)
	results := make([]string, len(visits))
	var all sync.WaitGroup
	for _, indexes := range byHandler {
		all.Go(func() {
			for _, i := range indexes {
				t.Run(visits[i].name, func(t *testing.T) { results[i] = visits[i].result(t, edge) })
			}
		})
	}
	all.Wait()
	return results
}

// TestClientsSeeTheSameOfEachApplication runs slow and failing handlers behind the releases.
func TestClientsSeeTheSameOfEachApplication(t *testing.T) {
	t.Parallel()
	folders := releases(t) // a sample would leave most levels of the option compatibility without their release
	for _, a := range applications() {
		t.Run(a.name, func(t *testing.T) {
			t.Parallel()
			var all sync.WaitGroup // subtests in goroutines, because they mostly wait
			begin := func(programs, config string) []string {
				results, name := make([]string, len(visits)), releaseOf(t, programs).String()
				all.Go(func() { t.Run(name, func(t *testing.T) { copy(results, observe(t, a, programs, config)) }) })
				return results
			}
			before, now := map[string][]string{}, map[string][]string{}
			for _, released := range folders {
				if a.grpc || releaseOf(t, released) >= 2 {
					before[released] = begin(released, "")
				}
				if config := like(t, released); now[config] == nil {
					now[config] = begin(current(t), config)
				}
			}
			all.Wait()
			for released, results := range before {
				for i, v := range visits {
					if releaseOf(t, released) >= v.since {
						compare(t, released, a.name+": "+v.name, results[i], now[like(t, released)][i])
					}
				}
			}
		})
	}
}

func TestCompatibilityMakesTheSpreadAMaximum(t *testing.T) {
	t.Parallel()
	f, a := startFleet(t, current(t), "{}"), process.Addresses(t, 3)
	edge := process.New(t, "edge", current(t)+"/skein-edge", a[0], "--admin", a[0], "--listen", a[1], "--agent", a[2], "--routers", f.grpc[0],
		"--compatibility", "0.3", "--drain-spread", "10h", "--drain-delay", "0s", "--drain-wait", "100ms")
	edge.Start(t)
	var sockets []*wsclient.Conn
	for range 10 {
		sockets = append(sockets, connect(t, &fleet{clients: a[1:]}, ""))
	}
	edge.Stop(t)
	for _, c := range sockets {
		if code, err := c.Ending(process.Patience); code != 1012 {
			t.Errorf("closed with %d: %v", code, err)
		}
	}
}
