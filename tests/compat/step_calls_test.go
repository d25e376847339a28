//go:build e2e

package compat

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// pool is an application with a fixed number of workers.
type pool struct {
	workers int
	work    time.Duration
	sheds   bool // it responds with 429 while all workers are busy

	mu         sync.Mutex
	load, peak int // requests that work or wait
}

func (p *pool) enter() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sheds && p.load >= p.workers {
		return false
	}
	p.load++
	p.peak = max(p.peak, p.load)
	return true
}

func (p *pool) leave() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.load--
}

func (p *pool) start(t *testing.T) (url string) {
	t.Helper()
	listener, err := net.Listen("tcp", process.Addresses(t, 1)[0])
	if err != nil {
		t.Fatal(err)
	}
	busy := make(chan struct{}, p.workers)
	app := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/push" {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		if !p.enter() {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		busy <- struct{}{}
		select {
		case <-time.After(p.work):
		case <-t.Context().Done():
		}
		<-busy
		p.leave()
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"reply": {"status": "ok"}}`)
	})}
	go app.Serve(listener)
	t.Cleanup(func() { _ = app.Close() })
	return "http://" + listener.Addr().String()
}

// burst makes some single pushes, and then one of each user. It returns how many of these have failed,
// and the most requests that the application has had at a time. Its callers do not run in parallel with other
// tests, because a router sends more calls at once to an application that stalls.
func (p *pool) burst(t *testing.T, programs, option string, users int) (failed, peak int) {
	t.Helper()
	const push = `["1","2","room:%d","m",{}]`
	config := fmt.Sprintf("%s\nnamespaces: [{topics: '*', push: handler, handler: %q}]", option, p.start(t))
	s := newServer(t, programs, config)
	s.Start(t)
	clients := make([]*wsclient.Conn, users)
	for i := range clients {
		clients[i] = connect(t, s.edge(), "")
		exchange(t, clients[i], fmt.Sprintf(`["1","1","room:%d","phx_join",{}]`, i), 1)
	}
	for i, c := range clients[:5] {
		exchange(t, c, fmt.Sprintf(push, i), 1)
	}
	for i, c := range clients {
		exchange(t, c, fmt.Sprintf(push, i), 0)
	}
	for _, c := range clients {
		_, reply, err := c.Read()
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(reply), `"status":"ok"`) {
			failed++
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	t.Logf("%d of %d pushes failed, and the application had up to %d at a time", failed, users, p.peak)
	return failed, p.peak
}

func TestStepFewSlowWorkers(t *testing.T) {
	const inSkein, inApp = "the burst waits in Skein", "the burst queues in the application"
	var options sync.WaitGroup
	for option, step := range map[string]upgradeStep{
		"":                     {before: inSkein, after: inApp, now: inApp},
		`compatibility: "0.4"`: {before: inSkein, after: inApp, now: inSkein},
		"handler_calls: 4":     {before: inSkein, after: inSkein, now: inSkein},
	} {
		step.outcomes = []string{inSkein, inApp}
		options.Go(func() {
			t.Run(option, func(t *testing.T) {
				step.check(t, func(t *testing.T, programs string) string {
					known := option
					if strings.HasPrefix(option, "compatibility") && releaseOf(t, programs) == 4 { // it has no such option
						known = ""
					}
					app := &pool{workers: 4, work: 1200 * time.Millisecond}
					if _, peak := app.burst(t, programs, known, 80); peak > 40 {
						return inApp
					}
					return inSkein
				})
			})
		})
	}
	options.Wait()
}

func TestStepAppRefusesAboveAFixedNumber(t *testing.T) {
	const wait, fail = "most pushes wait", "most pushes fail"
	step := upgradeStep{outcomes: []string{wait, fail}, before: wait, after: fail, now: wait}
	step.check(t, func(t *testing.T, programs string) string {
		app := &pool{workers: 8, work: 250 * time.Millisecond, sheds: true}
		if failed, _ := app.burst(t, programs, "", 100); failed > 50 {
			return fail
		}
		return wait
	})
}
