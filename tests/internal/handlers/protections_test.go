//go:build e2e

package handlers

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/tests/process"
)

const (
	// renewal is the time within which busy calls get new connections, and a changed certificate applies. With HTTP/2,
	// the first call after 10 s opens the successor.
	renewal = 10*time.Second + 2*steady
	// steady is the pause between busy calls, and calm one that only a warm connection outlasts.
	steady, calm = 300 * time.Millisecond, 2 * time.Second
)

// keepers keep their connections for longer than any test lasts.
var keepers = []server{
	{name: "http", scheme: "http", command: node + " 300"},
	{name: "https", scheme: "https", command: nodeTLS + " 300"},
	{name: "h2", scheme: "https", command: nodeH2},
}

// callerOf starts the current programs with one handler, and joins its topic.
func callerOf(t *testing.T, b *backend, address string) *client {
	to := routes{targets: map[string]string{"room": b.scheme + "://" + address}, trusted: b.file("trusted.pem")}
	b.trust(t, b)
	c := untraced.startCurrent(t, to).connect(t, "room")
	c.expect("phx_join", script{})
	return c
}

// trust replaces the certificates that the router of a backend accepts.
func (b *backend) trust(t *testing.T, owners ...*backend) {
	var all []byte
	for _, owner := range owners {
		certificate, err := os.ReadFile(owner.file("cert.pem"))
		must(t, err)
		all = append(all, certificate...)
	}
	must(t, os.WriteFile(b.file("trusted.pem"), all, 0o600))
}

// pushFor makes pushes that must succeed, and returns the reply to one that has begun after the given time.
func (c *client) pushFor(duration, pause time.Duration) string {
	for end := time.Now().Add(duration); time.Now().Before(end); c.rest(pause) {
		c.expect("push", script{Peer: true})
	}
	return c.expect("push", script{Peer: true})
}

// awaitWarmth makes calm pushes until two of them have used the same connection.
func (c *client) awaitWarmth() {
	deadline := time.Now().Add(2 * process.Patience)
	for last := ""; ; c.rest(calm) {
		peer := c.expect("push", script{Peer: true})
		if peer == last {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatal("no connection stays warm")
		}
		last = peer
	}
}

func expectFrom(t *testing.T, reply, address string) {
	t.Helper()
	if !strings.Contains(reply, `"`+address+`"`) {
		t.Errorf("got %s, want a reply of %s", reply, address)
	}
}

// The new instance has another CA, which was added just before, and HTTP/2 gives way to HTTP/1.1.
func TestBusyCallsReachANewInstanceBehindTheSameAddress(t *testing.T) {
	t.Parallel()
	sideBySide(t, keepers, func(t *testing.T, s server) {
		successor := s
		successor.command = strings.Replace(s.command, nodeH2, nodeTLS, 1)
		old, next := s.start(t), successor.start(t)
		g := newGate(t, old.address)
		c := callerOf(t, old, g.address)
		c.awaitWarmth()

		old.trust(t, old, next)
		expectFrom(t, c.pushFor(3*time.Second, steady), old.address)
		g.turnTo(next.address)
		expectFrom(t, c.pushFor(renewal, steady), next.address)
	})
}

func TestBusyCallsFollowANewAddress(t *testing.T) {
	t.Parallel()
	const cached = 5 * time.Second // by Go's resolver
	_, port, _ := net.SplitHostPort(process.Addresses(t, 1)[0])
	old, next := "127.0.0.2", "127.0.0.3"

	// The tests have their own mounts, so no other program sees this file.
	hosts := filepath.Join(t.TempDir(), "hosts")
	name := func(address string) { must(t, os.WriteFile(hosts, []byte(address+" app.test\n"), 0o600)) }
	name(old)
	must(t, unix.Mount(hosts, "/etc/hosts", "", unix.MS_BIND, ""))
	t.Cleanup(func() { must(t, unix.Unmount("/etc/hosts", unix.MNT_DETACH)) })

	b := keepers[0].install(t, old)
	b.launch(t, b.command, old+":"+port)
	b.launch(t, b.command, next+":"+port)
	c := callerOf(t, b, "app.test:"+port)
	c.awaitWarmth()

	name(next)
	expectFrom(t, c.pushFor(cached+renewal, steady), next+":"+port)
}

// change is something that makes a router distrust its handler.
type change struct {
	server

	what string // "CA", or "certificate"
	busy bool
}

func (c change) String() string { return fmt.Sprintf("%s/%s/busy=%t", c.name, c.what, c.busy) }

func TestChangedCertificatesApplyWithinTenSeconds(t *testing.T) {
	t.Parallel()
	var changes []change
	for _, s := range keepers[1:] {
		changes = append(changes, change{s, "CA", false}, change{s, "CA", true}, change{s, "certificate", false})
	}

	sideBySide(t, changes, func(t *testing.T, change change) {
		b, stranger := change.start(t), change.start(t)
		g := newGate(t, b.address)
		c := callerOf(t, b, g.address)
		c.awaitWarmth()

		if change.what == "CA" {
			b.trust(t, stranger)
		} else {
			g.turnTo(stranger.address)
		}
		for end := time.Now().Add(renewal); time.Now().Before(end); c.rest(steady) {
			if change.busy {
				c.call(c.topic, "meanwhile", script{Peer: true})
			}
		}

		if reply := c.call(c.topic, "push", script{Peer: true}); succeeded(reply) {
			t.Errorf("got %s over a connection that is no longer trusted", reply)
		}
	})
}

func TestRouterWithoutCallsIsSilent(t *testing.T) {
	t.Parallel()
	const checkInterval = 2 * time.Second
	sideBySide(t, keepers, func(t *testing.T, s server) {
		b := s.start(t)
		g := newGate(t, b.address)
		c := callerOf(t, b, g.address)
		c.pushFor(renewal, steady)
		c.awaitWarmth()

		c.rest(calm)
		began, before := time.Now(), g.history()
		c.rest(time.Minute - calm)
		after := g.history()

		for _, p := range after[:len(before)] {
			sent := slices.DeleteFunc(slices.Clone(p.sent), began.After)
			isCheck := p.lifetime() < checkInterval
			if !isCheck && (p.closed.IsZero() || len(sent) > 1) { // TLS announces its close
				t.Errorf("a connection has sent %d times without calls, and was closed at %v", len(sent), p.closed)
			}
		}

		checks := after[len(before):]
		if len(checks) > int(time.Minute/checkInterval) {
			t.Errorf("%d connections were opened, which is more than the health checks", len(checks))
		}
		for _, p := range checks {
			if p.lifetime() >= checkInterval || s.scheme == "http" && len(p.sent) > 0 {
				t.Errorf("a connection of %s that has sent %d times is no health check", p.lifetime(), len(p.sent))
			}
		}
	})
}

// Both servers give their only worker to a connection as soon as it is open. They replace one that does not.
func TestNoConnectionOccupiesTheOnlyWorker(t *testing.T) {
	t.Parallel()
	const pause = 1200 * time.Millisecond
	single := []server{
		{name: "sync", scheme: "http", command: gunicorn + " --workers 1"},
		{name: "gthread", scheme: "http", command: gunicorn + " --worker-class gthread --threads 1 --keep-alive 75"},
	}

	sideBySide(t, single, func(t *testing.T, s server) {
		b := s.start(t)
		earlier := process.Addresses(t, 1)[0]
		app := b.launch(t, keepers[0].command, earlier)
		g := newGate(t, earlier)
		c := callerOf(t, b, g.address)

		occupies := func(p passage) bool { return p.silence() > time.Second }
		c.pushFor(renewal, pause)

		c.rest(calm)
		g.turnTo(b.address)
		app.Kill(t)
		c.rest(steady)
		c.pushFor(2*renewal+calm, pause)
		if n := slices.IndexFunc(g.history(), occupies); n >= 0 {
			t.Errorf("a connection has held the worker for %s", g.history()[n].silence())
		}
	})
}

func TestGRPCHandlerNeedsOneConnection(t *testing.T) {
	t.Parallel()
	b := servers[0].start(t)
	g := newGate(t, b.address)
	c := callerOf(t, b, g.address)
	c.pushFor(renewal+calm, steady)
	c.pushFor(renewal+calm, 2*calm)

	if opened := len(g.history()); opened != 1 {
		t.Errorf("the router has opened %d connections", opened)
	}
}
