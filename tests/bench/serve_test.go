//go:build bench && linux

package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
)

// serve starts skein serve.
func (c contender) serve(t *testing.T, config string, env ...string) *server {
	t.Helper()
	a, file := process.Addresses(t, 6), filepath.Join(t.TempDir(), "skein.yaml")
	check(t, os.WriteFile(file, []byte(config), 0o600))
	p := process.New(t, "serve", filepath.Join(c.folder, "skein"), a[0], "serve", "--config", file, "--admin", a[0],
		"--listen", a[1], "--http", a[2], "--grpc", a[3], "--presence-grpc", a[4], "--dashboard", a[5])
	p.With(maxProcs(), patient).With(env...).Start(t)
	return &server{name: c.name, routers: []*process.Process{p}, listen: a[1:2], http: a[2:3], grpc: a[3], config: file}
}

// overloadedServer fills the queues and histories of a server with 400 MB, all at the same time. It must stay within
// that memory, lose no acknowledged message of its quiet topics, work afterwards, and stop cleanly.
func overloadedServer(t *testing.T, c contender) []figure {
	if c.folder == "" {
		return nil
	}
	const megabytes = 400
	flooding, end := context.WithTimeout(t.Context(), 4**duration)
	defer end()
	hanging := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		<-flooding.Done()
		fmt.Fprint(w, "{}")
	}))
	t.Cleanup(hanging.Close)
	const rules = openAPI + "handler_calls: 1024\n" +
		"namespaces: [{topics: 'asked:*', join: open, push: handler, handler: %q}, " +
		"{topics: 'kept:*', join: open, push: relay, history: {size: 100}}, {topics: '*', join: open, push: relay}]\n"
	// Skein takes GOMEMLIMIT for 80% of its memory.
	s := c.serve(t, fmt.Sprintf(rules, hanging.URL), fmt.Sprint("GOMEMLIMIT=", megabytes*800_000))
	quiet := traffic.Start(t, "--edge", s.listen[0], "--router", s.grpc)
	offered := s.flood(flooding, t)
	s.routers[0].Alive(t)
	r := quiet.Finish(t)
	if !r.OK || r.Reconnects > 0 || r.Missed > 0 {
		t.Errorf("quiet topics: %s; %d reconnects, %d missed", r.Summary, r.Reconnects, r.Missed)
	}
	check(t, joinSender(t, s.listen[0], "afterwards", "{}").push("2", "bench", payloadOf(1)))
	peak := peakMegabytes(t, s.routers[0])
	if peak > megabytes {
		t.Errorf("the server used %.0f of %d MB", peak, megabytes)
	}
	s.routers[0].Stop(t)
	return []figure{
		{name: "offered, MB", value: float64(offered) / 1e6},
		{"peak memory, MB", peak, upTo(megabytes)},
		{name: "quiet messages acknowledged, %", value: 100 * float64(r.Acknowledged) / float64(r.Published)},
	}
}

// flood sends messages of 16 KB without a pause until ctx ends, and returns their total size. Clients push to the
// handler and to a busy topic, and backends publish to histories, some of whose subscribers do not read.
func (s *server) flood(ctx context.Context, t *testing.T) int64 {
	payload := `{"text":"` + strings.Repeat("x", 16_000) + `"}`
	var sent, ignored atomic.Int64
	var callers []func()
	for i := range sized(100) {
		stuck := joinSender(t, s.listen[0], fmt.Sprint("kept:", i), "{}")
		context.AfterFunc(ctx, func() { stuck.socket.Close() })
		for _, topic := range []string{fmt.Sprint("asked:", i), fmt.Sprint("busy:", i%10)} {
			conn := counting(t, s.listen[0], topic, mark, &ignored)
			context.AfterFunc(ctx, func() { conn.Close() })
			frame := fmt.Sprintf(`["1","2",%q,"m",%s]`, topic, payload)
			callers = append(callers, func() {
				for conn.Text(frame) == nil {
					sent.Add(1)
				}
			})
		}
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: concurrentCalls}, Timeout: 2 * process.Patience}
	defer client.CloseIdleConnections()
	for i := range concurrentCalls {
		messages := make([]string, loadBatch)
		for j := range messages {
			messages[j] = fmt.Sprintf(`{"topic":"kept:%d","event":"m","payload":%s}`, (i*loadBatch+j)%200, payload)
		}
		address, body := "http://"+s.http[0]+"/v1/publish/batch", `{"messages":[`+strings.Join(messages, ",")+`]}`
		callers = append(callers, func() {
			for ctx.Err() == nil {
				response, err := client.Post(address, "application/json", strings.NewReader(body))
				if err != nil {
					t.Error(err)
					return
				}
				text, _ := io.ReadAll(response.Body)
				response.Body.Close()
				overloaded := bytes.Contains(text, []byte("RESOURCE_EXHAUSTED")) // the request, or some messages
				if response.StatusCode != http.StatusOK && !overloaded {
					t.Errorf("publish: %s: %s", response.Status, text)
					return
				}
				sent.Add(loadBatch)
			}
		})
	}
	var running sync.WaitGroup
	for _, caller := range callers {
		running.Go(caller)
	}
	running.Wait()
	return sent.Load() * int64(len(payload))
}

// peakMegabytes returns the largest resident size that a process has had.
func peakMegabytes(t *testing.T, p *process.Process) float64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
	check(t, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes float64
	_, err = fmt.Sscan(rest, &kibibytes)
	check(t, err)
	return kibibytes * 1024 / 1e6
}
