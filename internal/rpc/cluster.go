package rpc

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/steps"
)

const clusterHeader = "skein-cluster-bin" // the suffix allows any characters

const otherCluster grpccall.Reason = "OTHER_CLUSTER"

// probeMethod is the call with which an edge finds out who has an address. Meeting another cluster is no fault then.
const probeMethod = "/skein.mesh.v1.ProbeService/Probe"

// OtherCluster reports whether a process rejected a call because it belongs to another cluster.
// It has not processed the call.
func OtherCluster(err error) bool {
	return status.Code(err) == codes.Unavailable && otherCluster.In(status.Convert(err))
}

// clusterCheck separates the processes of clusters, which meet when an address is reused. Every
// call carries the name, because gRPC can reconnect to another process between two calls.
// Callers without a name are accepted: backends, operators, and edges without the option.
type clusterCheck struct {
	name     string // "" turns the check off
	refusals *steps.RefusalLog
}

func (c clusterCheck) server() []grpc.ServerOption {
	if c.name == "" {
		return nil
	}
	return checked(c.admit)
}

// checked returns the options of a server that ends each call or stream for which check fails.
// They are for checks of the metadata that arrives at a gRPC port, which HTTP callers cannot send.
func checked(check func(ctx context.Context, method string) error) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpccall.PortOnly(grpccall.Unary(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			if err := check(ctx, info.FullMethod); err != nil {
				return nil, err
			}
			return handler(ctx, req)
		})),
		grpccall.PortOnly(grpccall.Stream(func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			if err := check(ss.Context(), info.FullMethod); err != nil {
				return err
			}
			return handler(srv, ss)
		})),
	}
}

// admit rejects a caller of another cluster as UNAVAILABLE. The process that it wants is not at
// this address, so it continues as if nothing had responded.
func (c clusterCheck) admit(ctx context.Context, method string) error {
	for _, theirs := range metadata.ValueFromIncomingContext(ctx, clusterHeader) {
		if theirs == c.name {
			continue
		}

		text := fmt.Sprintf("the caller belongs to cluster %.255q, and the server to cluster %q", theirs, c.name)
		if method != probeMethod {
			c.refusals.Add(ctx, steps.RefusedOtherCluster, address(ctx), "call of another cluster refused", "method", method, "error", text)
		}
		return otherCluster.Status(codes.Unavailable, text).Err()
	}
	return nil
}

func (c clusterCheck) client() []grpc.DialOption {
	if c.name == "" {
		return nil
	}
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			err := call(metadata.AppendToOutgoingContext(ctx, clusterHeader, c.name), method, req, resp, conn, opts...)
			c.record(ctx, conn, method, err)
			return err
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			ended := grpc.OnFinish(func(err error) { c.record(ctx, conn, method, err) })
			return open(metadata.AppendToOutgoingContext(ctx, clusterHeader, c.name), desc, conn, method, append(slices.Clip(opts), ended)...)
		}),
	}
}

// record counts a rejection at the caller too, because the server reports to another fleet.
func (c clusterCheck) record(ctx context.Context, conn *grpc.ClientConn, method string, err error) {
	if OtherCluster(err) {
		c.refusals.Add(ctx, steps.RefusedOtherCluster, conn.Target(), "server of another cluster refused",
			"address", conn.Target(), "method", method, "error", status.Convert(err).Message())
	}
}
