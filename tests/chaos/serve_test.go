//go:build e2e

package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/cmd/skein/verify"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
	"github.com/skein-mesh/skein/tests/traffic"
)

// The reloads change the two numbers, which closes no channel. The queues and histories hold a whole burst, and the
// timeouts are long, so that a slow machine causes no gap.
const oneServerConfig = `
api_keys: []
outbox_bytes: %dMiB
drain_deadline: 20s
drain_wait: 20s
handler_calls: 1024
namespaces:
  - {topics: "relayed:*", join: open, push: relay}
  - {topics: "kept:*", join: open, push: relay, history: {size: %d, bytes: 32MiB}}
  - {topics: "asked:*", join: handler, push: handler, handler: %q, timeout: 20s}
`

var oneServerPrefixes = []string{"relayed:", "kept:", "asked:"}

// The steady traffic has this many clients and topics in each namespace.
const steadyClients, steadyTopics = 3, 4

// TestOneServer takes skein serve through random bursts, slow handlers, reloads and restarts.
func TestOneServer(t *testing.T) {
	first := cmp.Or(*seed, uint64(rand.Uint32()))
	for n := range uint64(cmp.Or(*plans, 2)) {
		for _, store := range []string{"memory", "redis"} {
			t.Run(fmt.Sprint(store, "-", first+n), func(t *testing.T) {
				t.Parallel()
				t.Logf("repeat these steps with -run TestOneServer/%s -plans 1 -seed %d", store, first+n)
				startOneServer(t, store == "redis", rand.New(rand.NewPCG(first+n, 0))).run(t)
			})
		}
	}
}

// oneServer is a process of skein serve with its handler.
type oneServer struct {
	*process.Process

	random             *rand.Rand
	listen, http, grpc string
	config, handler    string
	durable            bool         // histories are in Redis
	stalledUntil       atomic.Int64 // the handler responds after this time, in Unix nanoseconds
	failed             atomic.Int64 // publishes of the current burst that found the server unavailable
	reloads, restarts  int
}

func startOneServer(t *testing.T, durable bool, random *rand.Rand) *oneServer {
	t.Helper()
	a := process.Addresses(t, 5)
	s := &oneServer{random: random, listen: a[1], http: a[2], grpc: a[3], durable: durable}
	app := httptest.NewServer(http.HandlerFunc(s.handle))
	t.Cleanup(app.Close)
	s.config, s.handler = filepath.Join(t.TempDir(), "skein.yaml"), app.URL
	s.writeConfig(t)
	s.Process = process.New(t, "serve", process.Built(t, "skein"), a[0], "serve", "--config", s.config, "--admin", a[0],
		"--listen", s.listen, "--http", s.http, "--grpc", s.grpc, "--presence-grpc", a[4], "--dashboard", "")
	if durable {
		s.With("SKEIN_HISTORY_STORE=" + redistest.Start(t).Address())
	}
	s.Start(t)
	return s
}

func (s *oneServer) writeConfig(t *testing.T) {
	t.Helper()
	config := fmt.Appendf(nil, oneServerConfig, 32+s.reloads, 5000+s.reloads, s.handler)
	if err := os.WriteFile(s.config, config, 0o600); err != nil {
		t.Fatal(err)
	}
}

// handle accepts every call, and returns each push as a broadcast.
func (s *oneServer) handle(w http.ResponseWriter, r *http.Request) {
	var push struct {
		Event   string          `json:"event"`
		Payload json.RawMessage `json:"payload"`
	}
	err := json.NewDecoder(r.Body).Decode(&push)
	wait.Sleep(r.Context(), time.Until(time.Unix(0, s.stalledUntil.Load())))
	w.Header().Set("Content-Type", "application/json")
	if err != nil || r.URL.Path != "/push" {
		fmt.Fprint(w, "{}")
		return
	}
	const echo = `{"reply":{"status":"ok"},"broadcasts":[{"event":{"name":%q,"payload":%s}}]}`
	fmt.Fprintf(w, echo, push.Event, push.Payload)
}

// run takes each kind of step twice, in random order, while skein verify uses all namespaces.
func (s *oneServer) run(t *testing.T) {
	t.Helper()
	var steady []*traffic.Traffic
	for _, prefix := range oneServerPrefixes {
		steady = append(steady, traffic.Start(t, "--edge", s.listen, "--router", s.grpc, "--topic-prefix", prefix,
			"--subscribers", fmt.Sprint(steadyClients), "--topics", fmt.Sprint(steadyTopics),
			"--rate", "40", fmt.Sprint("--resume=", prefix == "kept:")))
	}
	steps := []func(*testing.T){s.pushes, s.reload, s.restart}
	for _, i := range s.random.Perm(2 * len(steps)) {
		s.duringBurst(t, fmt.Sprint("kept:burst-", i), steps[i%len(steps)])
		s.awaitChannels(t, len(steady)*steadyClients*steadyTopics)
	}
	var finishing sync.WaitGroup // each waits some seconds for the replies that a stop has cut off
	for i, clients := range steady {
		finishing.Go(func() {
			t.Run(oneServerPrefixes[i], func(t *testing.T) {
				r := clients.Finish(t)
				verified(t, oneServerPrefixes[i], r, s.restarts)
				if r.Resume && s.durable {
					traffic.MissedNothing(t, r)
				}
			})
		})
	}
	finishing.Wait()
	s.Stop(t)
}

// verified checks a result of skein verify. It excuses messages around the end of a channel, so only the
// restarts may have ended one.
func verified(t *testing.T, prefix string, r *verify.Result, restarts int) {
	t.Helper()
	if !r.OK {
		t.Errorf("%s %s", prefix, r.Summary)
	}
	for _, client := range r.Subscribers {
		ends := 0
		for _, n := range client.Closed {
			ends += n
		}
		if ends != restarts {
			t.Errorf("%s client %d was interrupted by %v in %d restarts", prefix, client.Client, client.Closed, restarts)
		}
	}
}

func (s *oneServer) awaitChannels(t *testing.T, n int) {
	t.Helper()
	gauge := regexp.MustCompile(`(?m)^skein_edge_subscribers(?:\{.*\})? (\d+)$`)
	process.Eventually(t, recovery, fmt.Sprint(n, " channels are joined"), func() bool {
		pass(t, 200*time.Millisecond)
		s.Alive(t)
		response, err := http.Get("http://" + s.Admin + "/metrics")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		metrics, _ := io.ReadAll(response.Body)
		sum := 0
		for _, match := range gauge.FindAllSubmatch(metrics, -1) {
			value, _ := strconv.Atoi(string(match[1]))
			sum += value
		}
		return sum == n
	})
}

// pushes lets further clients push in a burst, without waiting for replies.
func (s *oneServer) pushes(t *testing.T) {
	t.Helper()
	o := verify.Default()
	o.Edge, o.Via = []string{s.listen}, []string{"socket"}
	o.Prefix = oneServerPrefixes[s.random.IntN(len(oneServerPrefixes))]
	o.Topics, o.Rate, o.Duration = 1+s.random.IntN(8), float64(1000+s.random.IntN(5000)), 300*time.Millisecond
	t.Logf("clients push %.0f messages a second to %d topics of %s", o.Rate, o.Topics, o.Prefix)
	r, err := verify.Run(t.Context(), o, verify.Deps{Started: func() {}, Progress: func(verify.Progress) {}})
	if err != nil {
		t.Fatal(err)
	}
	verified(t, o.Prefix, r, 0)
	if r.Errors["no reply"] > 0 {
		t.Errorf("not every push got a reply: %v", r.Errors)
	}
}

func (s *oneServer) reload(t *testing.T) {
	t.Helper()
	t.Log("the server reloads")
	s.reloads++
	s.writeConfig(t)
	if err := s.Cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	process.Eventually(t, recovery, "the server has reloaded", func() bool {
		return strings.Count(s.Output.String(), "configuration reloaded") >= s.reloads
	})
}

func (s *oneServer) restart(t *testing.T) {
	t.Helper()
	t.Log("the server restarts")
	s.restarts++
	s.Restart(t)
}

// duringBurst takes a step while backends publish to a new topic, and possibly while the handler stalls. A page
// must receive every acknowledged message. Without Redis, it does not reconnect, because its refetch would hide
// the messages that a stop has dropped.
func (s *oneServer) duringBurst(t *testing.T, topic string, step func(*testing.T)) {
	t.Helper()
	var visiting, backends sync.WaitGroup
	defer visiting.Wait()
	defer backends.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l := &ledger{began: time.Now()}
	p, never := l.newPage("reader", []string{topic}), func() bool { return false }
	visiting.Go(func() {
		if s.durable {
			p.visit(ctx, func() []string { return []string{s.listen} }, never)
			return
		}
		p.connect(ctx, s.listen, never)
		l.locked(func() { p.screens[0].Joined = len(p.screens[0].Loads) > 0 }) // only joined screens are judged
	})
	process.Eventually(t, recovery, "the page has joined", func() bool { return len(l.judge("").Stuck) == 0 })

	stall := time.Duration(s.random.IntN(2)*s.random.IntN(1500)) * time.Millisecond
	callers, size := 1+s.random.IntN(8), 1<<s.random.IntN(18)
	t.Logf("%d backends publish %d bytes at a time, and the handler stalls for %s", callers, size, stall)
	s.stalledUntil.Store(time.Now().Add(stall).UnixNano())
	count, exited := min(600, 4<<20/size)/callers, s.Exited
	for range callers {
		backends.Go(func() {
			for range count {
				if !s.publish(t, l, topic, size, exited) {
					return
				}
				wait.Sleep(ctx, stall/time.Duration(count)) // a stop waits for the handler, and the burst should outlast that
			}
		})
	}
	process.Eventually(t, recovery, "the burst has begun", func() bool { return l.judge("").Acknowledged > 0 })
	pass(t, time.Duration(s.random.IntN(20))*time.Millisecond)
	restarts := s.restarts
	step(t)
	backends.Wait()
	// A call of Redis can time out on a slow machine.
	if failed := s.failed.Swap(0); failed > 0 && s.restarts == restarts && !s.durable {
		t.Errorf("%d publishes failed without a restart", failed)
	}

	v := l.judge("")
	for end := time.Now().Add(process.Patience); len(v.Silent)+len(v.Stuck) > 0 && time.Now().Before(end); {
		pass(t, 200*time.Millisecond)
		v = l.judge("")
	}
	t.Logf("%d of %d messages were acknowledged", v.Acknowledged, count*callers)
	if problems := slices.Concat(v.Wrong, v.Silent, v.Stuck); len(problems) > 0 || v.Reloads > 0 {
		t.Fatalf("%d refetches; %s", v.Reloads, some(problems))
	}
}

// publish sends one message over HTTP, and reports whether the same process may accept another one.
func (s *oneServer) publish(t *testing.T, l *ledger, topic string, size int, exited <-chan struct{}) bool {
	t.Helper()
	m := l.store(topic, "backend")
	const request = `{"topic":%q,"event":"row","payload":{"id":%d,"text":"%s"}}`
	body := fmt.Sprintf(request, topic, m.ID, strings.Repeat("x", size))
	client := http.Client{Timeout: recovery}
	response, err := client.Post("http://"+s.http+"/v1/publish", "application/json", strings.NewReader(body))
	if err != nil {
		s.failed.Add(1)
		return false
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	select {
	case <-exited: // the response may be from the next process
		return false
	default:
	}
	switch code := response.StatusCode; {
	case err != nil || code == http.StatusServiceUnavailable:
		s.failed.Add(1)
	case code == http.StatusTooManyRequests:
	case code != http.StatusOK:
		t.Errorf("publish: %s: %s", response.Status, text)
		return false
	case !strings.Contains(string(text), "the server is stopping"): // this warning says that clients can miss it
		l.locked(func() { m.Acknowledged, m.Through = l.now(), s.http })
	}
	return true
}
