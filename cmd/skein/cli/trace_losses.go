package cli

import (
	"context"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/internal/doctor"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// spanLosses returns the findings of some processes about spans that do not reach a collector.
func spanLosses(
	ctx context.Context, api *command.Client, conn *grpc.ClientConn, all []command.Process,
) []doctor.Finding {
	describe := func(p command.Process, c adminv1.AdminServiceClient) (*adminv1.GetNodeResponse, error) {
		return c.GetNode(ctx, &adminv1.GetNodeRequest{Node: p.ID})
	}
	// The command has already named the routers and edges that fail, and traces do not depend on the others.
	responses, _ := command.AskEach(ctx, api, conn, all, describe)

	nodes := map[string]*adminv1.NodeInfo{}
	for i, resp := range responses {
		nodes[all[i].ID] = resp.GetNode()
	}
	return doctor.SpanLosses(nodes)
}
