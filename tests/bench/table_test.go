//go:build bench && linux

package bench

import (
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/cmd/skein/bench"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
)

const (
	payloadBytes = 128
	idleSockets  = 10_000
	quietTime    = 4 * time.Second // before memory is measured
)

var (
	before    = flag.String("before", "", "folders with other builds of the programs, separated by colons; each gets a column")
	runs      = flag.Int("runs", 1, "number of runs of each row; the table has their medians")
	duration  = flag.Duration("duration", 5*time.Second, "time for which a run measures a steady load on each server")
	sliceTime = flag.Duration("slice", time.Second, "part of -duration after which the next server has its turn")
	shrink    = flag.Int("shrink", 1, "divisor of the sizes and rates of all rows, to try them quickly; the figures then mean little")
	asClients = flag.Bool("clients", false, "run as a child process with clients")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if !*asClients {
		m.Run()
	} else if err := serveClients(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// sized applies -shrink to a size.
func sized(n int) int { return max(1, n/max(1, *shrink)) }

func TestTable(t *testing.T) {
	rows, trips := selectRows(t)
	if *centrifugoProgram != "" {
		fmt.Printf("\n%s", describeCentrifugo(t, rows)) //nolint:forbidigo // it belongs to the table
	}

	if len(rows) > 0 {
		printHead(columnsOf(contenders(t)))
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) { printRows(row.name, row.load.compare(t)) })
	}

	if len(trips) > 0 {
		measureTrips(t, trips)
	}
}

// otherRows returns the rows that compare Skein with uWebSockets, or only with itself.
func otherRows() []row {
	return []row{
		{"full-relay", fullRelay("")},
		{"full-history", fullRelay(allHistories)},
		{"full-http", steady(fullHTTP)},
		{"handler-calm", calmHandler.on(fleetInMemory)},
		{"notify-calm", calmNotify.on(fleetWithRedis)},
		{"rooms", rooms(2000)},
		{"broadcast", steady(broadcast)},
		{"burst", steady(burst)},
		{"topics", steady(topics)},
		{"history", steady(histories)},
		{"grpc", steady(grpcPublishes)},
		{"http", steady(httpPublishes)},
		{"publish", steady(unheardPublishes)},
		{"stored", steady(storedPublishes)},
		{"redis-notify", notifications()},
		{"redis-rooms", storedRooms()},
		{"redis-batch", announcement()},
		{"namespaces", load(manyNamespaces)},
		{"send", load(sends)},
		{"handler", steady(handledPushes)},
		{"resume", load(resumes)},
		{"routers", load(routerChanges)},
		{"connect", load(connects)},
		{"edges", load(manyEdges)},
		{"token", load(withToken)},
		{"tls", load(withTLS)},
		{"sse", load(idleStreams)},
		{"overload", load(overload)},
		{"overload-serve", load(overloadedServer)},
		{"reload", load(reloads)},
		{"calls", load(callsAmongSockets)},
		{"storm", load(storms)},
	}
}

func skein(t *testing.T) contender {
	t.Helper()
	return contender{"Skein", filepath.Dir(process.Built(t, "skein-edge")), process.Root()}
}

func contenders(t *testing.T) []contender {
	t.Helper()
	list := []contender{skein(t)}
	for _, folder := range filepath.SplitList(*before) {
		list = append(list, contender{"before", fromRoot(folder), sourceOf(fromRoot(folder))})
	}
	if *centrifugoProgram != "" {
		return append(list, centrifugo)
	}
	return append(list, contender{name: "uWebSockets"})
}

// sourceOf returns the checkout whose bin/ is a folder, or "".
func sourceOf(folder string) string {
	parent := filepath.Join(folder, "..")
	if _, err := os.Stat(filepath.Join(parent, "clients/js/index.js")); err != nil {
		return ""
	}
	return parent
}

func columnsOf(list []contender) []column {
	columns := make([]column, len(list))
	for i, c := range list {
		columns[i].name = c.name
	}
	return columns
}

func rooms(rate float64) steady {
	return func(t *testing.T, c contender) slice {
		s := c.start(t, setup{})
		return func(d time.Duration) []figure {
			f, cpu := fanOut(t, s, d, bench.FanoutOptions{Topics: 200, Sockets: 10, Publishers: 200, Window: 64, Rate: rate})
			return []figure{
				{"latency p50, ms", f.Latency.P50, atMost(2.5)},
				{"latency p99, ms", f.Latency.P99, atMost(2.5)},
				{"CPU per delivery, us", cpu, atMost(2)},
			}
		}
	}
}

func broadcast(t *testing.T, c contender) slice {
	s := c.start(t, setup{})
	return func(d time.Duration) []figure {
		_, cpu := fanOut(t, s, d, bench.FanoutOptions{Topics: 1, Sockets: 1000, Publishers: 1, Window: 64, Rate: 50})
		return []figure{{"CPU per delivery, us", cpu, atMost(0.8)}}
	}
}

func burst(t *testing.T, c contender) slice {
	s := c.start(t, setup{})
	return func(d time.Duration) []figure {
		f, _ := fanOut(t, s, d, bench.FanoutOptions{Topics: 1, Sockets: 1000, Publishers: 8, Window: 64})
		return []figure{{"deliveries/s", f.DeliveriesPerSecond, atLeast(2)}}
	}
}

func topics(t *testing.T, c contender) slice {
	s := c.start(t, setup{})
	return func(d time.Duration) []figure {
		f, cpu := fanOut(t, s, d, bench.FanoutOptions{Topics: 2000, Sockets: 1, Publishers: 2000, Window: 1})
		return []figure{{"messages/s", f.DeliveriesPerSecond, atLeast(1)}, {"CPU per message, us", cpu, target{}}}
	}
}

// histories compares the stores. The CPU time of Redis itself does not count.
func histories(t *testing.T, c contender) slice {
	if c.folder == "" {
		return nil
	}
	var servers []*server
	for _, config := range []string{"", allHistories, allHistories + "history_store: " + redistest.Start(t).Address()} {
		servers = append(servers, c.start(t, setup{config: config}))
	}
	o := bench.FanoutOptions{Topics: 100, Sockets: 2, Publishers: 100, Window: 64, Rate: 2000}
	return func(d time.Duration) (figures []figure) {
		for i, store := range []string{"none", "memory", "Redis"} {
			f, cpu := fanOut(t, servers[i], d, o)
			figures = append(figures,
				figure{name: store + ": CPU per publish, us", value: 2 * cpu},
				figure{name: store + ": latency p50, ms", value: f.Latency.P50})
		}
		return figures
	}
}

// fanOut runs skein bench fanout.
func fanOut(t *testing.T, s *server, d time.Duration, o bench.FanoutOptions) (f *bench.Fanout, cpu float64) {
	f, each := runFanOut(t, s, d, o)
	return f, each.micros
}

func runFanOut(t *testing.T, s *server, d time.Duration, o bench.FanoutOptions) (*bench.Fanout, cost) {
	usual := bench.DefaultFanout()
	o.Common, o.Via, o.Grace = usual.Common, usual.Via, usual.Grace
	o.Edge, o.Pids, o.Cooldown, o.Payload, o.Duration = s.listen, s.pids(), 200*time.Millisecond, payloadBytes, d
	if o.Topics > 1 {
		o.Topics, o.Publishers, o.Rate = sized(o.Topics), sized(o.Publishers), o.Rate/float64(max(1, *shrink))
	} else {
		o.Sockets = max(o.Publishers, sized(o.Sockets))
	}
	stop := func() {}
	var exact cost
	var measuring sync.WaitGroup
	o.OnPublish(func() {
		stop = s.profile(t)
		measuring.Go(func() { exact = s.account(t, 1, func() { <-time.After(d) }) })
	})
	report, err := bench.FanOut(t.Context(), o, nil)
	measuring.Wait()
	stop()
	check(t, err)
	f, each := report.Target.Fanout, costOf(t, report)
	// skein bench counts CPU time in steps of 10 ms, which is too coarse for a slice at a moderate rate. The exact
	// time ends with the publishing, so it is complete only if the server has kept up.
	if n := float64(f.Delivered); o.Rate > 0 && f.Seconds < 1.01*d.Seconds() {
		each = cost{micros: exact.micros / n, redisMicros: exact.redisMicros / n}
	}
	return f, each
}

func costOf(t *testing.T, report *bench.Report) (sum cost) {
	t.Helper()
	t.Log(report.Text()...)
	if problem := report.Failed(); problem != "" {
		t.Fatal(problem)
	}
	for _, p := range report.Target.Processes {
		sum.micros += p.CPUMicrosPerOperation
		sum.kilobytes += p.BytesPerSocket / 1e3
		if p.Name == redisName {
			sum.redisMicros = p.CPUMicrosPerOperation
		}
	}
	return sum
}

func grpcPublishes(t *testing.T, c contender) slice {
	if c.folder == "" {
		return nil
	}
	s := c.start(t, setup{})
	return publishes(t, s, overGRPC(t, s))
}

func httpPublishes(t *testing.T, c contender) slice {
	s := c.start(t, setup{})
	return publishes(t, s, overHTTP(t, s))
}

func publishes(t *testing.T, s *server, call backend) slice {
	a := connect(t, population{Edges: s.listen, Sockets: sized(2000), PerTopic: 1, Joins: 1, Concurrency: 64})
	return func(d time.Duration) []figure {
		each := a.saturate(t, s, d, call)
		return []figure{{"publishes/s", each.perSecond, target{}}, {"CPU per publish, us", each.micros, target{}}}
	}
}

func connects(t *testing.T, c contender) []figure {
	each := join(t, c.start(t, setup{}), quietTime)
	return []figure{{"CPU per connect and join, us", each.micros, atMost(1.5)}, {"memory per socket, KB", each.kilobytes, atMost(0.8)}}
}

// manyEdges spreads the same clients over one edge and over eight. The measurement ends
// with the last join, because the time of idle processes is not a cost of connects.
func manyEdges(t *testing.T, c contender) (figures []figure) {
	for _, edges := range []int{1, 8} {
		f := figure{name: fmt.Sprintf("CPU per connect, %d edge(s), us", edges)}
		t.Run(fmt.Sprint(edges), func(t *testing.T) { f.value = join(t, c.start(t, setup{edges: edges, routers: 3}), 0).micros })
		figures = append(figures, f)
	}
	return append(figures, figure{name: "growth; the target is at most 1.3", value: figures[1].value / figures[0].value})
}

// join runs skein bench join.
func join(t *testing.T, s *server, cooldown time.Duration) cost {
	o := bench.DefaultJoin()
	o.Edge, o.Pids, o.Sockets, o.Cooldown = s.listen, s.pids(), sized(idleSockets), cooldown
	defer s.profile(t)()
	report, err := bench.Join(t.Context(), o)
	check(t, err)
	return costOf(t, report)
}

func withToken(t *testing.T, c contender) []figure {
	return []figure{{"memory per socket, KB", authenticated(t, c, setup{}).kilobytes, atMost(1.4)}}
}

func withTLS(t *testing.T, c contender) []figure {
	files := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "edge"})
	each := authenticated(t, c, setup{cert: files.Cert, key: files.Key})
	return []figure{{"memory per socket, KB", each.kilobytes, atMost(1.2)}, {"CPU per connect and 5 joins, us", each.micros, target{}}}
}

// idleStreams compares streams of server-sent events with WebSockets: in a shared topic, with a token
// and five topics of their own, and with histories in these topics, which both follow.
func idleStreams(t *testing.T, c contender) (figures []figure) {
	if c != skein(t) {
		return nil
	}
	secret, file := rand.Text()+"!"+rand.Text(), filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(file, asJWK(secret), 0o600))
	for _, load := range []struct {
		name, config string
		population
	}{
		{"shared topic", allOpen + "sse: true", population{PerTopic: sized(idleSockets), Joins: 1}},
		{"token, 5 topics", allOpen + "sse: true", population{PerTopic: 1, Joins: 5, Secret: secret}},
		{"token, 5 histories", openAPI + "sse: true\nnamespaces: [{topics: 'room:*', join: open, push: relay, history: {size: 10}}]", population{PerTopic: 1, Joins: 5, Secret: secret, Resume: true}},
	} {
		for _, transport := range []string{"socket", "stream"} {
			f := figure{name: fmt.Sprintf("%s, KB per %s", load.name, transport)}
			t.Run(f.name, func(t *testing.T) {
				s, p := c.start(t, setup{config: load.config, flags: []string{"--connect", "open", "--token-keys", file}}), load.population
				p.Edges, p.Sockets, p.Concurrency, p.Streams = s.listen, sized(idleSockets), 50, transport == "stream"
				s.routers = nil // they do not know the transport
				f.value = s.measure(t, sized(idleSockets), func() {
					connect(t, p)
					<-time.After(quietTime)
				}).kilobytes
			})
			figures = append(figures, f)
		}
		n := len(figures)
		figures = append(figures, figure{name: "ratio; the target is at most 2", value: figures[n-1].value / figures[n-2].value})
	}
	return figures
}

// authenticated opens sockets that have a token and five topics of their own.
func authenticated(t *testing.T, c contender, want setup) cost {
	secret, file := rand.Text()+"!"+rand.Text(), filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(file, asJWK(secret), 0o600))
	want.flags = []string{"--connect", "token", "--token-keys", file}
	s := c.start(t, want)
	return s.measure(t, sized(idleSockets), func() {
		connect(t, population{Edges: s.listen, Sockets: sized(idleSockets), PerTopic: 1, Joins: 5, Concurrency: 50, Secret: secret, TLS: want.cert != ""})
		<-time.After(quietTime)
	})
}
