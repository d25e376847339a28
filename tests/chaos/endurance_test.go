//go:build e2e

package chaos

import (
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
)

var (
	endurance = flag.Duration("endurance", 0, "length of TestEndurance, such as 30m; 0 skips it")
	visitRate = flag.Int("visits", 20, "new clients per second at the peaks of TestEndurance")
)

// waves is the number of times that the load rises and falls.
const waves = 12

// resources are the metrics that must not grow, with the differences that a process shows without a leak.
var resources = []struct {
	metric string
	noise  float64
}{{"HeapAlloc", 256 << 10}, {"go_goroutines", 4}, {"process_open_fds", 2}}

// TestEndurance sends waves of clients through all features that keep state, and measures each process
// after each wave. The first waves fill caches and histories. The flag -artifacts keeps the heap profiles.
func TestEndurance(t *testing.T) {
	if *endurance == 0 {
		t.Skip("needs -endurance")
	}
	f, v := startVisitedFleet(t)
	random := newRandom(t)
	series := map[string][]float64{}
	for wave := range waves {
		var visits sync.WaitGroup
		active := *endurance / waves * 4 / 5 // in the remaining time, long-poll sessions and grace times end
		for _, step := range random.Perm(5) {
			pause := time.Second * 5 / time.Duration(*visitRate*(step+1))
			for range active / 5 / pause {
				n := random.Int()
				visits.Go(func() { v.visit(t, n) })
				pass(t, pause)
			}
		}
		pass(t, active/4)
		visits.Wait()
		v.client.CloseIdleConnections()
		for _, m := range f.all() {
			metrics := m.measure(t, wave)
			for _, r := range resources {
				series[m.name+r.metric] = append(series[m.name+r.metric], valueOf(t, metrics, r.metric))
			}
		}
		t.Logf("wave %d: %v", wave+1, v.totals())
	}
	for _, m := range f.all() {
		for _, r := range resources {
			s := series[m.name+r.metric]
			t.Logf("%s %s: %.0f", m.name, r.metric, s)
			if early, late := slices.Max(s[2:5]), slices.Min(s[waves-3:]); late > early+r.noise {
				t.Errorf("%s: %s grew from %.0f to %.0f", m.name, r.metric, early, late)
			}
		}
	}
	totals := v.totals()
	for _, name := range []string{"ws", "wss", "longpoll", "/connect", "/join", "/push", "/leave", "/events"} {
		if totals[name] <= 20*totals["failed"] {
			t.Errorf("the load had too little of %s: %v", name, totals)
		}
	}
}

const visitedConfig = `
api_keys: []
connect: handler
connect_handler: %[1]s
events_handler: %[1]s
events_grace: 1s
events_topics: ["room:*"]
handler_calls: 1024
namespaces:
  - {topics: "room:*", join: open, push: relay, history: {size: 20}, replay: 5}
  - {topics: "presence:*", join: open, push: relay, presence: {key: params.user_id}}
  - {topics: "ticket:*", join: handler, push: handler, handler: %[1]q}
  - {topics: "*", join: open, push: relay}
`

// startVisitedFleet starts a fleet with a backend. Its last edge serves TLS.
func startVisitedFleet(t *testing.T) (*fleet, *visitors) {
	t.Helper()
	const backend = gateway + ":8000"
	config := filepath.Join(t.TempDir(), "skein.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil, visitedConfig, "http://"+backend), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := []string{"--config", config}
	edgeFlags := slices.Concat(flags, []string{"--connect", "handler"}) // instead of that in tokenFlags
	f := plan{routerFlags: slices.Concat(flags, []string{"--http", ":5002"}), edgeFlags: edgeFlags}.start(t)
	files := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "edge", Until: time.Now().Add(*endurance + time.Hour)})
	f.edgeFlags = slices.Concat(edgeFlags, []string{"--public-tls-cert", files.Cert, "--public-tls-key", files.Key})
	secure := f.newEdge(t)
	secure.Start(t)
	f.edges = append(f.edges, secure)

	v := newVisitors(t, f, files.CA)
	listener, err := net.Listen("tcp", backend)
	if err != nil {
		t.Fatal(err)
	}
	server := http.Server{IdleTimeout: 15 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch n := v.count(r.URL.Path); r.URL.Path {
		case "/connect":
			fmt.Fprintf(w, `{"user":"u%d"}`, n%200)
		case "/push":
			fmt.Fprint(w, `{"reply":{"status":"ok"},"broadcasts":[{"event":{"name":"note","payload":{}}}]}`)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return f, v
}

// measure returns the metrics, and the statistics of the heap right after a collection. The heap in the
// metrics would include the garbage of a profile, which gets longer as the process samples more code.
func (m *member) measure(t *testing.T, wave int) string {
	t.Helper()
	profile := m.get(t, "/debug/pprof/heap?gc=1")
	if err := os.WriteFile(filepath.Join(t.ArtifactDir(), fmt.Sprintf("%s-%02d.pprof", m.name, wave+1)), []byte(profile), 0o600); err != nil {
		t.Fatal(err)
	}
	return m.get(t, "/debug/pprof/heap?gc=1&debug=1") + m.get(t, "/metrics") // the second collection empties the pools
}

// get returns a page of the admin port.
func (m *member) get(t *testing.T, path string) string {
	t.Helper()
	body, err := m.local(t, adminPort, path)
	if err != nil {
		t.Fatalf("%s%s: %v", m.name, path, err)
	}
	return string(body)
}

func valueOf(t *testing.T, metrics, name string) float64 {
	t.Helper()
	match := regexp.MustCompile(`(?m)^(?:# )?` + name + `(?: =)? (\S+)`).FindStringSubmatch(metrics)
	if match == nil {
		t.Fatalf("there is no metric %s", name)
	}
	value, _ := strconv.ParseFloat(match[1], 64)
	return value
}
