// Package server runs a whole fleet in one process: one edge, one router and one presence
// instance, which talk over in-memory connections. skein dev and skein serve are this assembly with
// different options.
package server

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/skein-mesh/skein/cmd/skein/internal/outbox"
	"github.com/skein-mesh/skein/internal/assembly"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/cluster/seeds"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/solo"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/version"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/presence"
	"github.com/skein-mesh/skein/services/router"
)

// server has the parts of the process.
type server struct {
	*assembly.Process

	plan    *plan        // of the start
	current func() *plan // after the latest reload
	network *network
	solo    *solo.Process

	presence   *presence.Presence
	router     *router.Router
	edge       *edge.Edge
	outbox     *outbox.Reader        // nil without a database
	components []lifecycle.Component // in the order in which they start
}

// newServer opens the ports, and puts the services together.
func newServer(ctx context.Context, current func() *plan, stderr io.Writer) (*server, error) {
	p := current()
	process, err := assembly.New(ctx, assembly.Options{
		Name: "skein-" + p.command(), ID: p.command(), Telemetry: p.Config.Config, Guest: !p.production,
		// The check of API keys admits the connections of [network.dial] whatever their key. But presence calls a
		// router that requires keys only if it has one itself, so it gets a random one.
		Security: rpc.SecuritySettings{TLS: p.router.TLS, Keys: p.router.List, OwnKey: rand.Text()},
	}, stderr)
	if err != nil {
		return nil, err
	}

	s := &server{Process: process, plan: p, current: current, solo: p.process()}
	s.network, err = listen(ctx, process, p)
	if err == nil {
		err = s.assemble()
	}
	if err == nil {
		err = s.addOutbox(ctx)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *server) assemble() error {
	p, n := s.plan, s.network
	registry := cluster.NewRegistry()
	member := func(role cluster.Role, at *port) *cluster.Local {
		return registry.Member(cluster.Member{
			ID: at.id, Incarnation: cluster.NewIncarnation(), Role: role, State: cluster.StateJoining, Address: at.address, Version: version.Version,
		})
	}
	routers := member(cluster.RoleRouter, n.router)
	presences := member(cluster.RolePresence, n.presence)

	s.solo.Router, s.solo.Presence = n.router.inner(), n.presence.inner()
	if p.production {
		s.solo.Copies = solo.NewCopies(s.Telemetry.Log)
	}

	var err error
	s.presence, err = presence.New(p.presence, presence.Deps{
		Listener: n.presence, Membership: presences, Dial: n.dial, Security: s.Security,
		Telemetry: s.Telemetry, Solo: s.solo,
	})
	if err != nil {
		return err
	}
	n.options = append(n.options, s.solo.Queries.DialOption())

	s.router, err = router.New(p.router, router.Deps{
		Listener: n.router, HTTP: n.http, Membership: routers, Dial: n.dial, Security: s.Security,
		Limiter: s.Limiter, Telemetry: s.Telemetry, Solo: s.solo,
	})
	if err != nil {
		return err
	}

	deps, err := s.edgeDeps()
	if err != nil {
		return err
	}
	pages := s.pages()
	deps.Page = pages
	s.edge, err = edge.New(p.edge, deps)
	if err != nil {
		return err
	}

	s.Limiter.Share(s.edge.Accepted, p.ownFiles())
	s.components = []lifecycle.Component{presences, routers, s.presence, s.router, s.edge, lifecycle.Func(s.stopInOrder)}
	return s.addDashboard(pages, presences)
}

func (s *server) edgeDeps() (edge.Deps, error) {
	// The edge connects only in memory, and the other services report the certificates of the API.
	deps, err := edge.NewDeps(s.plan.edge, s.Telemetry, rpc.Security{}, s.Limiter)
	if err != nil {
		return edge.Deps{}, err
	}

	n := s.network
	deps.Clients = n.clients
	deps.Admin = n.admin
	deps.Solo = s.solo
	deps.Dial = n.dial
	deps.Seeds = seeds.Static{n.router.address}
	deps.Probe = nil // there is no other router to find
	if !s.plan.production {
		deps.Memory, deps.CPUs = 0, 0 // they may belong to the program of a test
	}
	return deps, nil
}

// run serves until ctx ends. The further components start last.
func (s *server) run(ctx context.Context, out io.Writer, further ...lifecycle.Component) error {
	greet := lifecycle.Func(func(ctx context.Context) error {
		s.greet(ctx, out)
		<-ctx.Done()
		return nil
	})

	err := s.Run(ctx, slices.Concat(s.components, []lifecycle.Component{greet}, further)...)
	if err == nil && !s.plan.production && s.plan.Output != outputJSON {
		fmt.Fprintln(out, "Stopped.")
	}
	return err
}

// awaitEdge waits until the edge accepts clients. It returns false if ctx ended first.
func (s *server) awaitEdge(ctx context.Context) bool {
	return await(ctx, func() bool { return s.edge.Ready() == nil })
}

func await(ctx context.Context, done func() bool) bool {
	for !done() {
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return false
		}
	}
	return true
}

// greet reports the addresses as soon as the edge accepts clients, and the outbox will not end the process.
func (s *server) greet(ctx context.Context, out io.Writer) {
	ready := s.awaitEdge(ctx)
	if ready && s.outbox != nil && !s.plan.production {
		ready = await(ctx, s.outbox.Tried)
	}
	if !ready {
		return
	}

	for _, w := range s.plan.unsigned() {
		s.Telemetry.Log.WarnContext(ctx, "check the configuration", "option", w.Option, "problem", w.Text, "fix", w.Fix)
	}

	a := s.network.addresses(s.plan)
	s.Telemetry.Log.InfoContext(ctx, "server is ready", "version", version.Version, "addresses", a)
	switch {
	case s.plan.Output == outputJSON:
		fmt.Fprintln(out, a.json())
	case !s.plan.production:
		fmt.Fprint(out, banner(&s.plan.Config, s.network, os.Args[0]))
	}
}
