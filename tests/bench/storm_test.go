//go:build bench && linux

package bench

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/wsclient"
)

const (
	stormClients  = 1000
	stormChannels = 5
	stormWorkers  = 8
	stormCall     = 50 * time.Millisecond
	stormLimit    = 90 * time.Second // after which the remaining clients count as not back
	joinTimeout   = 10 * time.Second // of phoenix.js
)

// smallBackend has a few workers and one queue for handlers and pages. Like Gunicorn, it also works
// on requests whose caller has left.
type smallBackend struct {
	workers     chan struct{}
	over        <-chan struct{} // ends the requests that still wait
	calls, late atomic.Int64
}

func (b *smallBackend) work() {
	select {
	case b.workers <- struct{}{}:
		<-time.After(stormCall)
		<-b.workers
	case <-b.over:
	}
}

func (b *smallBackend) decide(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body) // only then does the server notice a closed connection
	b.work()
	b.calls.Add(1)
	if r.Context().Err() != nil {
		b.late.Add(1)
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, "{}")
}

// storm is what happened when all clients connected at once.
type storm struct {
	least  float64   // seconds that the backend needs for their calls
	back   []float64 // clients with all channels, for each second
	allIn  float64   // seconds; NaN for never
	pages  []page
	wasted float64 // share of the calls that were answered too late
}

type page struct{ began, millis float64 }

// storms lets 1,000 clients connect at once to a fleet with default options, whose small backend
// decides about each connect and join.
func storms(t *testing.T, c contender) []figure {
	if c.folder == "" {
		return nil
	}
	s := runStorm(t, c)
	var times []float64
	for _, p := range s.pages {
		times = append(times, p.millis)
	}
	slices.Sort(times)
	return []figure{
		{"clients that are back, %", 100 * s.back[len(s.back)-1] / float64(sized(stormClients)), target{}},
		{"time for all, times calls / capacity", s.allIn / s.least, upTo(1.5)},
		{"calls answered too late, %", 100 * s.wasted, upTo(2)},
		{"pages of the backend p50, ms", times[len(times)/2], upTo(2 * float64(stormCall.Milliseconds()))},
		{"pages of the backend p99, ms", times[len(times)*99/100], upTo(1000)},
	}
}

func runStorm(t *testing.T, c contender) (s storm) {
	clients, workers := sized(stormClients), sized(stormWorkers)
	ctx, stop := context.WithTimeout(t.Context(), stormLimit+time.Minute)
	backend := &smallBackend{workers: make(chan struct{}, workers), over: ctx.Done()}
	routes := http.NewServeMux()
	routes.HandleFunc("POST /connect", backend.decide)
	routes.HandleFunc("POST /join", backend.decide)
	app := httptest.NewServer(routes)
	t.Cleanup(app.Close)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	const rules = openAPI + `connect: handler
connect_handler: %[1]q
handler_calls: %[2]d
namespaces: [{topics: "room:*", join: handler, push: relay, handler: %[1]q}]
`
	fleet := c.start(t, setup{edges: 3, config: fmt.Sprintf(rules, app.URL, workers)})

	var back atomic.Int64
	began := time.Now()
	for i := range clients {
		running.Go(func() { returnTo(ctx, fleet.listen[i%len(fleet.listen)], i, &back) })
	}
	var mu sync.Mutex // guards pages
	var pages []page
	s.least, s.allIn = float64(clients*(1+stormChannels))*stormCall.Seconds()/float64(workers), math.NaN()
	tick := time.NewTicker(800 * time.Millisecond / time.Duration(workers)) // pages need a sixteenth of the workers
	defer tick.Stop()
	var loading sync.WaitGroup
	for math.IsNaN(s.allIn) && time.Since(began) < stormLimit {
		<-tick.C
		at, n := time.Since(began).Seconds(), back.Load()
		for len(s.back) < int(at)+1 {
			s.back = append(s.back, float64(n))
		}
		if n == int64(clients) {
			s.allIn, s.back = at, append(s.back, float64(n))
		}
		loading.Go(func() {
			took := 1000 * seconds(backend.work)
			mu.Lock()
			defer mu.Unlock()
			pages = append(pages, page{at, took})
		})
	}
	s.wasted = float64(backend.late.Load()) / float64(backend.calls.Load())
	loading.Wait()
	s.pages = pages
	return s
}

// backoff returns a random delay whose limit doubles from one second to ten.
func backoff(tries int) time.Duration { return rand.N(min(time.Second<<min(tries, 4), 10*time.Second)) }

// returnTo is a client that knows nothing of the waits that Skein suggests. It connects until
// ctx ends, and counts in back while it has all its channels.
func returnTo(ctx context.Context, edge string, id int, back *atomic.Int64) {
	for tries := 0; ; tries++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(backoff(tries)):
		}
		if socket, err := wsclient.Open(ctx, edge); err == nil {
			joinAll(ctx, socket, id, back)
		}
	}
}

// joinAll repeats each join after an error or a timeout. It returns when the socket is closed.
func joinAll(ctx context.Context, socket *wsclient.Conn, id int, back *atomic.Int64) {
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	var tries [stormChannels]int
	var next [stormChannels]*time.Timer
	var refs [stormChannels]atomic.Int64
	joined := 0
	heartbeat := time.NewTicker(30 * time.Second)
	defer heartbeat.Stop()
	open, closed := context.WithCancel(ctx)
	defer closed()
	for n := range next {
		next[n] = time.NewTimer(0)
		go func() {
			for {
				select {
				case <-open.Done():
					return
				case <-heartbeat.C:
					socket.Text(`[null,"0","phoenix","heartbeat",{}]`)
				case <-next[n].C:
					next[n].Reset(joinTimeout)
					socket.Text(fmt.Sprintf(`["%d","%[1]d","room:%d:%d","phx_join",{}]`, refs[n].Add(1), id, n))
				}
			}
		}()
	}
	for {
		_, frame, err := socket.Read()
		if err != nil {
			back.Add(-int64(joined / stormChannels))
			return
		}
		var ref, again int64
		var n int
		_, err = fmt.Sscanf(string(frame), `["%d","%d","room:%d:%d","phx_reply"`, &ref, &again, &id, &n)
		switch {
		case err != nil || ref != refs[n].Load():
		case bytes.Contains(frame, []byte(`"status":"ok"`)):
			next[n].Stop()
			joined++
			back.Add(int64(joined / stormChannels))
		default:
			next[n].Reset(time.Second/2 + backoff(tries[n]))
			tries[n]++
		}
	}
}

// TestStorm stores the course of the row "storm" as the input of .ci/generate/draw.
func TestStorm(t *testing.T) {
	type object = map[string]any
	line := func(name string, values []float64) object {
		var points []object
		for second, v := range values {
			points = append(points, object{"x": second, "y": v})
		}
		return object{"name": name, "points": points}
	}
	var clients, pages []object
	for _, c := range contenders(t) {
		if c.folder == "" {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			s := runStorm(t, c)
			if clients == nil {
				clients = []object{{"name": "if all workers served them", "points": []object{{"x": 0, "y": 0}, {"x": s.least, "y": sized(stormClients)}}}}
			}
			slowest := make([]float64, int(slices.MaxFunc(s.pages, func(a, b page) int { return cmp.Compare(a.began, b.began) }).began)+1)
			for _, p := range s.pages {
				slowest[int(p.began)] = max(slowest[int(p.began)], p.millis)
			}
			clients, pages = append(clients, line(c.name, s.back)), append(pages, line(c.name, slowest))
		})
	}
	title := fmt.Sprintf("%d clients connect at once; the backend has %d workers and needs %s for a call", sized(stormClients), sized(stormWorkers), stormCall)
	for name, picture := range map[string]object{
		"storm":       {"title": title, "x": "seconds", "y": "clients with all their channels", "lines": clients},
		"storm-pages": {"title": "The pages of the backend meanwhile", "x": "seconds", "y": "slowest page of each second, ms", "lines": pages},
	} {
		text, err := json.Marshal(picture)
		check(t, err)
		check(t, os.WriteFile(filepath.Join(cmp.Or(*linesFolder, t.TempDir()), name+".json"), text, 0o600))
	}
}
