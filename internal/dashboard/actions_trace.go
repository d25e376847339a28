package dashboard

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/internal/doctor"
	nodeapi "github.com/skein-mesh/skein/internal/node"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

func traceRequest(a *arguments, id string) *adminv1.SetSamplingRequest {
	return &adminv1.SetSamplingRequest{
		Node: id, Topics: a.Topic, Ratio: new(1.0), Duration: durationpb.New(a.duration()),
	}
}

func traceEffect(_ context.Context, _ Fleet, a *arguments) (effect, error) {
	_, err := nodeapi.CheckSampling(traceRequest(a, ""))
	return effect{
		Title: "Trace the messages of " + a.Topic + "?", Button: "Start tracing",
		Text: fmt.Sprintf("Skein records a trace of each message for %s. Clients notice nothing.", a.duration()),
	}, err
}

// trace changes the sampling of all routers and edges. Its result has the warnings of skein trace.
func trace(ctx context.Context, f Fleet, a *arguments) (string, error) {
	nodes, err := f.nodes(ctx)
	if err != nil {
		return "", err
	}

	var recording int
	var withoutCollector []string
	var errs []error
	described := map[string]*adminv1.NodeInfo{}
	for _, n := range nodes {
		info, err := traceAt(ctx, n, a)
		described[n.id] = info

		switch {
		case n.role == "presence": // traces do not depend on it
		case err != nil:
			errs = append(errs, fmt.Errorf("%s: %s", n.id, reason(err)))
		case info.GetSampling().GetExported():
			recording++
		default:
			withoutCollector = append(withoutCollector, n.id)
		}
	}

	lines := doctor.TraceWarnings(withoutCollector, doctor.SpanLosses(described))
	if recording > 0 {
		lines = append([]string{fmt.Sprintf("Services that record traces: %d.", recording)}, lines...)
	}
	return strings.Join(lines, "\n"), errors.Join(errs...)
}

// traceAt changes the sampling of a process, and then asks it whether its spans arrive.
func traceAt(ctx context.Context, n node, a *arguments) (*adminv1.NodeInfo, error) {
	if n.role != "presence" { // messages do not enter the fleet there
		_, err := call(ctx, n.connect, adminv1.NewAdminServiceClient, adminv1.AdminServiceClient.SetSampling,
			traceRequest(a, n.id))
		if err != nil {
			return nil, err
		}
	}

	resp, err := call(ctx, n.connect, adminv1.NewAdminServiceClient, adminv1.AdminServiceClient.GetNode,
		&adminv1.GetNodeRequest{Node: n.id})
	return resp.GetNode(), err
}
