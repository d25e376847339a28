package server

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/cmd/skein/internal/outbox"
	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// outboxTimeout limits a call of the router, as the default of --timeout does for skein outbox.
const outboxTimeout = 5 * time.Second

// returnTime is how long rows wait after the start of skein serve, because the clients of the previous process
// would miss them. phoenix.js tries to connect at least every 5 s, and then has to join.
const returnTime = 6 * time.Second

// addOutbox adds the reader of the table, if there is a database. Its state does not count for /readyz,
// because clients need no database; doctor reports it instead.
func (s *server) addOutbox(ctx context.Context) error {
	if s.plan.Database == "" {
		return nil
	}

	conn, err := s.network.dial(s.network.router.id)
	if err != nil {
		return err
	}

	deps := outbox.Deps{Routers: []*grpc.ClientConn{conn}, Timeout: outboxTimeout, Telemetry: s.Telemetry, Embedded: true}
	deps.FailureTimeout = s.plan.router.FailureTimeout
	if s.plan.production {
		deps.Persistent = true
		deps.Delay = returnTime
	}
	reader, err := outbox.New(s.plan.Options, deps)
	if err != nil {
		return err
	}
	s.outbox = reader

	s.router.Node().AddFindings(func() []*adminv1.Finding {
		problem := reader.Failure(ctx)
		advice := "Check the database, and the option database."
		if problem == nil {
			problem = reader.Stuck()
			advice = "Remove the cause, or delete this row. The later rows of its topic wait for it."
		}
		if problem == nil || ctx.Err() != nil {
			return nil
		}

		line := strings.Join(strings.Fields(problem.Error()), " ") // The driver reports each address on its own line.
		return checks.OutboxFailing.Findings(checks.Details{
			Subject: "outbox", Text: "the outbox cannot publish: " + strings.ToValidUTF8(line, "?"),
			Meaning: "Rows wait in the table, and clients receive them later.", Advice: advice,
		})
	})

	// The claim outlasts the edge, so that no other fleet takes over during a long drain.
	var claim lifecycle.Component = lifecycle.Func(func(ctx context.Context) error {
		defer conn.Close() //nolint:errcheck // the calls are complete
		return reader.Claim(ctx)
	})
	afterRouter := slices.Index(s.components, lifecycle.Component(s.router)) + 1
	s.components = slices.Insert(s.components, afterRouter, claim)
	return nil
}

// readOutbox publishes rows until ctx ends.
func (s *server) readOutbox(ctx context.Context) error {
	if s.outbox == nil {
		<-ctx.Done()
		return nil
	}
	s.awaitEdge(ctx) // an earlier row would reach no client
	return s.outbox.Run(ctx)
}
