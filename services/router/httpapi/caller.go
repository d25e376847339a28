package httpapi

import (
	"context"
	"net"
	"net/http"
	"net/netip"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// addressMetadata carries the address of a caller over the in-memory connection. Callers cannot
// set it, see [traceHeader].
const addressMetadata = "skein-http-address"

func sendAddress(_ context.Context, r *http.Request) metadata.MD {
	return metadata.Pairs(addressMetadata, r.RemoteAddr)
}

// restoreAddress makes the HTTP caller the peer of a call, for the audit log.
func restoreAddress(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	for _, text := range metadata.ValueFromIncomingContext(ctx, addressMetadata) {
		if address, err := netip.ParseAddrPort(text); err == nil {
			return handler(peer.NewContext(ctx, &peer.Peer{Addr: net.TCPAddrFromAddrPort(address)}), req)
		}
	}
	return handler(ctx, req)
}
