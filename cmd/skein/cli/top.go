package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/charmbracelet/x/term"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/skein-mesh/skein/cmd/skein/top"
	"github.com/skein-mesh/skein/internal/wait"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// membersEvery is the time between two lists of members.
const membersEvery = 2 * time.Second

func (a *app) topCommand() *cobra.Command {
	once, interval := false, time.Second
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show connections, load and message rates of all edges, live",
		Long: "Shows the connections, load, message rates and load-balancer weight of each edge, the other members, and the state of\n" +
			"rebalancing. Without a terminal, it prints lines.",
		Args: exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case a.common.json():
				return a.withFleet(cmd.Context(), func(c fleetClient) error { return a.fleetJSON(cmd.Context(), c) })
			case once:
				ctx, cancel := context.WithTimeout(cmd.Context(), max(a.common.Timeout, 3*interval))
				defer cancel()
				return top.Plain(ctx, a.feed(interval), a.Stdout, true)
			case !terminal(a.Stdout) || !terminal(a.Stdin):
				return top.Plain(cmd.Context(), a.feed(interval), a.Stdout, false)
			}
			return top.Live(cmd.Context(), a.feed(interval), a.Stdin, a.Stdout)
		},
	}
	cmd.Flags().BoolVar(&once, "once", false, "print the fleet once")
	cmd.Flags().DurationVar(&interval, "interval", interval, "time between two updates")
	return cmd
}

func terminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(f.Fd())
}

// fleetJSON prints the state of the fleet once.
func (a *app) fleetJSON(ctx context.Context, c fleetClient) error {
	resp, err := c.List(ctx, &fleetv1.ListRequest{})
	if err != nil {
		return fmt.Errorf("list the edges through %s: %w", c.target, err)
	}
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(resp.GetFleet())
	if err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return a.print(json.RawMessage(text))
}

// feed shows the fleet and its members as they change. It reports a lost connection and
// reconnects. It returns an error only if the first connection fails.
func (a *app) feed(interval time.Duration) top.Feed {
	return func(ctx context.Context, show func(top.Sample)) error {
		var mu sync.Mutex
		serial := func(s top.Sample) {
			mu.Lock()
			defer mu.Unlock()
			show(s)
		}
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error { return a.watchFleet(ctx, interval, serial) })
		a.watchMembers(ctx, serial)
		return group.Wait()
	}
}

func (a *app) watchFleet(ctx context.Context, interval time.Duration, show func(top.Sample)) error {
	for worked := false; ; {
		err := a.withFleet(ctx, func(c fleetClient) error {
			return c.watchOnce(ctx, interval, func(s top.Sample) { worked = true; show(s) })
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !worked {
			return err
		}
		show(top.Sample{Problem: "presence does not respond: " + err.Error()})
		if !wait.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// watchOnce follows one presence instance until it ends the stream.
func (c fleetClient) watchOnce(ctx context.Context, interval time.Duration, show func(top.Sample)) error {
	request := &fleetv1.WatchRequest{IntervalMs: uint32(interval.Milliseconds())} //nolint:gosec // a few seconds
	stream, err := c.Watch(ctx, request)
	if err != nil {
		return fmt.Errorf("watch the fleet: %w", plain(err))
	}
	for {
		resp, err := stream.Recv()
		if err != nil {
			return fmt.Errorf("watch the fleet: %w", plain(err))
		}
		show(top.Sample{Fleet: resp.GetFleet()})
	}
}

// watchMembers calls the routers and the planner periodically. The view works without
// them.
func (a *app) watchMembers(ctx context.Context, show func(top.Sample)) {
	for {
		sample := top.Sample{Members: []top.Member{}, Phase: a.phase(ctx)}
		if f, err := a.fleet(ctx); err == nil {
			sample.Agreement = f.agreement()
			for _, m := range f.Routers {
				sample.Members = append(sample.Members, top.Member{Role: "routers", ID: m.ID, State: m.State})
			}
			for _, m := range f.Presence {
				sample.Members = append(sample.Members, top.Member{Role: "presence", ID: m.ID, State: m.State})
			}
		}
		show(sample)
		if !wait.Sleep(ctx, membersEvery) {
			return
		}
	}
}

// phase returns the phase of the planner. The view works without it.
func (a *app) phase(ctx context.Context) string {
	phase := ""
	_ = a.withFleet(ctx, func(c fleetClient) error { // watchFleet reports an unreachable presence
		s, err := c.status(ctx)
		if err == nil {
			phase = words(s.GetPhase(), "PHASE_")
		}
		return err
	})
	return phase
}
