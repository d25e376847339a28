//go:build bench && linux

package bench

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	ps "github.com/shirou/gopsutil/v4/process"
	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/tests/process"
)

// setup describes the server that a load needs. uWebSockets uses only edges and the certificate.
type setup struct {
	edges, routers int      // at least one
	cert, key      string   // files; empty without TLS
	flags          []string // of edges
	config         string   // YAML; empty for allOpen
	through        gateway  // carries the connections to routers; nil for direct ones
}

// gateway is a proxy for the connections within a fleet.
type gateway interface {
	// before returns an address that leads to a router.
	before(t *testing.T, router string) string
}

// server is a running fleet, or independent processes of uWebSockets as its edges.
// The process of skein serve counts as a router.
type server struct {
	name           string // in the names of profiles
	edges, routers []*process.Process
	listen         []string // of each edge
	http           []string // for backends, of each router
	grpc           string   // of the first router; uWebSockets has no gRPC
	seed, gossip   string   // of the first router, for edges and for other routers
	config         string   // file
	redis          int      // process id of a Redis whose CPU time counts too, or 0
}

const (
	// openAPI lets backends publish without a key.
	openAPI = "api_keys: []\n"

	// allOpen also lets every client join every topic, and relays its pushes.
	allOpen = "namespaces: [{topics: '*', join: open, push: relay}]\n" + openAPI
)

// patient keeps the sockets of a long row open, although its clients send no heartbeats.
const patient = "SKEIN_IDLE_TIMEOUT=1h"

// redisName names Redis in the reports of skein bench.
const redisName = "redis"

// maxProcs returns the variable that gives all servers the same number of threads on every machine.
func maxProcs() string { return "GOMAXPROCS=" + cmp.Or(os.Getenv("GOMAXPROCS"), "2") }

// contender is one column of the results.
type contender struct {
	name   string
	folder string // with the programs of Skein; empty for another product
	source string // checkout with the client libraries of these programs; empty if it is unknown
}

func (c contender) start(t *testing.T, want setup) *server {
	t.Helper()
	if c.folder == "" {
		return startPeer(t, want)
	}
	s := &server{name: c.name, config: filepath.Join(t.TempDir(), "skein.yaml")}
	check(t, os.WriteFile(s.config, []byte(cmp.Or(want.config, allOpen)), 0o600))
	for range max(want.routers, 1) {
		c.addRouter(t, s, want.through).Start(t)
	}
	for i := range max(want.edges, 1) {
		id, a := fmt.Sprint("edge-", i), process.Addresses(t, 2)
		args := append([]string{
			"--id", id, "--admin", a[0], "--listen", a[1], "--agent", "", "--routers", s.seed, "--config", s.config,
			"--public-tls-cert", want.cert, "--public-tls-key", want.key,
		}, want.flags...)
		s.listen = append(s.listen, a[1])
		s.edges = append(s.edges, process.New(t, id, filepath.Join(c.folder, "skein-edge"), a[0], args...).With(maxProcs(), patient))
		s.edges[i].Start(t)
	}
	return s
}

// addRouter returns a further router that has not started yet.
func (c contender) addRouter(t *testing.T, s *server, through gateway) *process.Process {
	t.Helper()
	id, a := fmt.Sprint("router-", len(s.routers)), process.Addresses(t, 4)
	args := []string{"--id", id, "--admin", a[0], "--grpc", a[1], "--http", a[2], "--gossip", a[3], "--config", s.config}
	advertised := a[1]
	if through != nil {
		advertised = through.before(t, a[1])
		args = append(args, "--grpc-advertise", advertised)
	}
	if len(s.routers) == 0 {
		s.grpc, s.seed, s.gossip = a[1], advertised, a[3]
	} else {
		args = append(args, "--join", s.gossip)
	}
	p := process.New(t, id, filepath.Join(c.folder, "skein-router"), a[0], args...)
	p.With(maxProcs(), "SKEIN_FLEET_AUTH=none") // a variable, because earlier releases reject the flag
	s.routers, s.http = append(s.routers, p), append(s.http, a[2])
	return p
}

// receiver returns the part of the server that backends call.
func (s *server) receiver() *server {
	if len(s.routers) == 0 {
		return s
	}
	return &server{name: s.name, routers: s.routers}
}

func startPeer(t *testing.T, want setup) *server {
	t.Helper()
	folder := filepath.Join(process.Root(), "tests/bench/uws")
	s := &server{listen: process.Addresses(t, max(want.edges, 1))}
	for i, address := range s.listen {
		p := process.New(t, fmt.Sprint("uws-", i), filepath.Join(folder, "node_modules/.bin/bun"), "", "server.mjs", address, want.cert, want.key)
		p.In(folder).With(maxProcs(), "DO_NOT_TRACK=1").Launch(t) // Bun would upload reports of crashes
		process.Eventually(t, time.Minute, "uWebSockets listens", func() bool {
			p.Alive(t)
			return strings.Contains(p.Output.String(), "listening")
		})
		s.edges, s.http = append(s.edges, p), append(s.http, address)
	}
	return s
}

// pids returns all processes in the format of skein bench.
func (s *server) pids() (list []string) {
	for _, p := range slices.Concat(s.edges, s.routers) {
		list = append(list, fmt.Sprint(p.ID, "=", p.Cmd.Process.Pid))
	}
	if s.redis != 0 {
		list = append(list, fmt.Sprint(redisName, "=", s.redis))
	}
	return list
}

// cost is what all processes of a server need for one operation.
type cost struct {
	micros, kilobytes, perSecond float64
	ownKilobytes                 float64 // without the pages of the program, which the kernel can drop in a long run
	redisMicros                  float64 // the part of micros that Redis needs
}

// measure returns the cost of work, which consists of a number of operations.
func (s *server) measure(t *testing.T, operations int, work func()) cost {
	t.Helper()
	defer s.profile(t)()
	return s.account(t, operations, work)
}

// account is [server.measure] without a profile.
func (s *server) account(t *testing.T, operations int, work func()) cost {
	t.Helper()
	cpu, rss, own := s.usage(t)
	redis := s.redisSeconds(t)
	took := seconds(work)
	redis = s.redisSeconds(t) - redis
	cpuAfter, rssAfter, ownAfter := s.usage(t)
	n := float64(operations)
	return cost{
		micros: (cpuAfter - cpu + redis) * 1e6 / n, redisMicros: redis * 1e6 / n, perSecond: n / took,
		kilobytes: (rssAfter - rss) / 1e3 / n, ownKilobytes: (ownAfter - own) / 1e3 / n,
	}
}

// redisSeconds returns the CPU time that Redis has used.
func (s *server) redisSeconds(t *testing.T) float64 {
	t.Helper()
	if s.redis == 0 {
		return 0
	}
	return cpuTime(t, s.redis)
}

// cpuTime reads the CPU clock of a process, in seconds. /proc counts in steps of 10 ms, which is much for a slice.
func cpuTime(t *testing.T, pid int) float64 {
	t.Helper()
	var used unix.Timespec
	check(t, unix.ClockGettime(int32(^pid<<3|2), &used)) // the id that clock_getcpuclockid(3) returns
	return time.Duration(used.Nano()).Seconds()
}

func (s *server) usage(t *testing.T) (cpuSeconds, rssBytes, ownBytes float64) {
	t.Helper()
	for _, p := range slices.Concat(s.edges, s.routers) {
		running := &ps.Process{Pid: int32(p.Cmd.Process.Pid)}
		memory, err := running.MemoryInfoEx()
		check(t, err)
		cpuSeconds, rssBytes = cpuSeconds+cpuTime(t, p.Cmd.Process.Pid), rssBytes+float64(memory.RSS)
		ownBytes += float64(memory.RSS - memory.Shared)
	}
	return cpuSeconds, rssBytes, ownBytes
}

func seconds(work func()) float64 {
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
