//go:build e2e

package compat

import (
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// upgradeStep is a situation for which the changelog of 0.5.0 lists a step.
type upgradeStep struct {
	outcomes           []string // all that are expected, the best first
	before, after, now string   // on 0.4.0, on 0.5.0, and on the programs under test
}

// check runs a scenario with the programs of all three versions. The parent of each folder has the
// sources, except with SKEIN_BIN; see [sources].
func (s upgradeStep) check(t *testing.T, scenario func(t *testing.T, programs string) (outcome string)) {
	t.Helper()
	rank := func(outcome string) int { return slices.Index(s.outcomes, outcome) }
	if rank(s.before) < 0 || rank(s.now) < 0 || rank(s.now) > rank(s.after) {
		t.Fatalf("%q is worse than %q of 0.5.0, or an outcome is not among %q", s.now, s.after, s.outcomes)
	}
	var all sync.WaitGroup // subtests in goroutines, because they mostly wait
	for _, version := range []struct{ name, programs, want string }{
		{"0.4.0", release(t, "4bffea57"), s.before},
		{"0.5.0", release(t, "9ae30095"), s.after},
		{"now", current(t), s.now},
	} {
		all.Go(func() {
			t.Run(version.name, func(t *testing.T) {
				if got := scenario(t, version.programs); got != version.want {
					t.Errorf("the outcome is %q, want %q", got, version.want)
				}
			})
		})
	}
	all.Wait()
}

// release returns the folder with the programs of a released commit.
func release(t *testing.T, commit string) string {
	t.Helper()
	return filepath.Join(run(t, process.Root()+"/.ci/baselines", commit), "bin")
}

// sources returns the checkout from which the programs of a folder are built.
func sources(t *testing.T, programs string) string {
	t.Helper()
	if programs == current(t) {
		return process.Root()
	}
	return filepath.Dir(programs)
}

// server is skein serve, with its addresses.
type server struct {
	*process.Process

	clients, http, grpc, dashboard string
}

// newServer prepares skein serve without starting it.
func newServer(t *testing.T, programs, config string, flags ...string) *server {
	t.Helper()
	a := process.Addresses(t, 6)
	s := &server{clients: a[0], http: a[1], grpc: a[2], dashboard: a[3]}
	args := []string{
		"serve", "--config", configFile(t, config), "--listen", s.clients, "--http", s.http, "--grpc", s.grpc,
		"--dashboard", s.dashboard, "--admin", a[4], "--presence-grpc", a[5],
	}
	s.Process = process.New(t, "serve", programs+"/skein", a[4], append(args, flags...)...)
	return s
}

// edge returns the server in the form that [connect] takes.
func (s *server) edge() *fleet { return &fleet{clients: []string{s.clients}} }
