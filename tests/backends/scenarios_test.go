//go:build e2e

package backends

import (
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/tests/process"
)

// scenarios begins with the longest ones.
var scenarios = []struct {
	name    string
	routers int
	run     func(*fleet)
}{
	{"unknown CA", 1, unknownCA},
	{"frozen router", 3, frozenRouter},
	{"nginx, frozen router", 3, behindNginx("TLSv1.3", frozenRouter)},
	{"HAProxy, frozen router", 3, behindHAProxy(frozenRouter)},
	{"paused router", 3, patiently(pausedRouter)},
	{"nginx, paused router", 3, patiently(behindNginx("TLSv1.3", pausedRouter))},
	{"HAProxy, paused router", 3, patiently(behindHAProxy(pausedRouter))},
	{"nginx, reload", 3, behindNginx("TLSv1.3", reloadedProxy)},
	{"rolling restart", 3, rollingRestart},
	{"nginx, rolling restart", 3, behindNginx("TLSv1.3", rollingRestart)},
	{"HAProxy, rolling restart", 3, behindHAProxy(rollingRestart)},
	{"crashed router", 3, crashedRouter},
	{"nginx, crashed router", 3, behindNginx("TLSv1.3", crashedRouter)},
	{"new address, late DNS", 1, newAddress},
	{"TLS 1.2", 1, behindNginx("TLSv1.2", func(f *fleet) { f.underTraffic(noLoss, func() {}) })},
	{"bad requests", 1, badRequests},
	{"nginx, bad requests", 1, behindNginx("TLSv1.3", badRequests)},
	{"HAProxy, bad requests", 1, behindHAProxy(badRequests)},
	{"oversized handler calls", 1, oversizedPushes},
}

func TestScenarios(t *testing.T) {
	serveDNS(t)
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			s.run(newFleet(t, s.routers))
		})
	}
}

func behindNginx(tls string, run func(*fleet)) func(*fleet) {
	return func(f *fleet) {
		f.startNginx(tls)
		run(f)
	}
}

func behindHAProxy(run func(*fleet)) func(*fleet) {
	return func(f *fleet) {
		f.startHAProxy()
		run(f)
	}
}

// patiently gives the highest failure_timeout to the routers, the proxy and the drivers. The histories are in memory,
// because no value covers a pause in the middle of a call of Redis.
func patiently(run func(*fleet)) func(*fleet) {
	return func(f *fleet) {
		f.failureTimeout = 20
		for _, r := range f.routers {
			r.With(f.failureTimeoutVariable(), "SKEIN_HISTORY_STORE=memory")
		}
		run(f)
	}
}

// pausedRouter outlasts the pings and the wait for a heartbeat of a client with the defaults.
func pausedRouter(f *fleet) {
	f.underTraffic(noLoss, func() {
		f.signal(f.routers[0], syscall.SIGSTOP)
		wait.Sleep(f.t.Context(), 15*time.Second) // the longest pause for which the manual advises 20s
		f.signal(f.routers[0], syscall.SIGCONT)
	})
}

// reloadedProxy sends GOAWAY on all connections, and continues beyond the next ping of each client.
func reloadedProxy(f *fleet) {
	f.underTraffic(noLoss, func() {
		f.signal(f.proxy, syscall.SIGHUP)
		f.awaitTraffic(keepalive)
	})
}

func (f *fleet) signal(p *process.Process, signal syscall.Signal) {
	f.t.Helper()
	if err := p.Cmd.Process.Signal(signal); err != nil {
		f.t.Fatal(err)
	}
}

func rollingRestart(f *fleet) {
	f.underTraffic(noLoss, func() {
		for _, r := range f.routers {
			r.Restart(f.t)
			f.awaitTraffic(2 * time.Second)
		}
	})
}

func crashedRouter(f *fleet) {
	f.underTraffic(reportedLoss, func() {
		f.routers[0].Kill(f.t)
		f.awaitTraffic(3 * time.Second)
	})
}

// frozenRouter keeps its connections open, and its kernel accepts new ones.
func frozenRouter(f *fleet) {
	f.underTraffic(reportedLoss, func() {
		f.signal(f.routers[0], syscall.SIGSTOP)
		f.awaitTraffic(5 * time.Second)
	})
}

// newAddress replaces the only router. DNS has the old address for another five seconds.
func newAddress(f *fleet) {
	f.underTraffic(reportedLoss, func() {
		f.routers[0].Stop(f.t)
		f.router("router-1", f.address(2)).Start(f.t)
		f.awaitTraffic(5 * time.Second)
		setAddresses(f.hosts[0], f.address(2))
		setAddresses(f.name, f.address(2))
	})
}
