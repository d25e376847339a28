package httpapi

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// PublishDirectly lets publishes call the service as a function, through checks in place of the
// options of [New]. See [rpc.Security.Direct]. Call it before Run. It also adds /v1/publish/ordered, which
// the gateway does not have.
func (s *Server) PublishDirectly(checks grpc.UnaryServerInterceptor) {
	p := &publishes{screen: s.screen, others: s.routes, checks: checks, service: s.services.Router, codec: s.codec(lines())}
	p.ordered = &ordered{screen: s.screen, checks: checks, service: s.services.Ordered, codec: p.codec, refusals: s.refusals}
	s.screen.next = traced(p, s.tel)
	s.http.Handler = s.lanes
	s.http.ConnContext = withStreak
}

// publishes serves the two most frequent routes without the gateway and the gRPC connection, which
// would cost more than the publish.
type publishes struct {
	others  http.Handler
	ordered http.Handler
	checks  grpc.UnaryServerInterceptor
	service routerv1.RouterServiceServer
	codec   *codec
	screen  *screen
}

// ServeHTTP implements [http.Handler].
func (p *publishes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == orderedPath:
		p.ordered.ServeHTTP(w, r)
	case !direct(r):
		p.others.ServeHTTP(w, r)
	case r.URL.Path == publishPath:
		call(p, w, r, routerv1.RouterService_Publish_FullMethodName, p.service.Publish)
	case r.URL.Path == batchPath:
		call(p, w, r, routerv1.RouterService_PublishBatch_FullMethodName, p.service.PublishBatch)
	default:
		p.others.ServeHTTP(w, r)
	}
}

// direct reports whether a request has nothing that only the gateway interprets.
func direct(r *http.Request) bool {
	if r.Method != http.MethodPost || r.URL.RawPath != "" || r.Header["Grpc-Timeout"] != nil {
		return false
	}

	key := r.Header["Authorization"]
	if key == nil {
		return true
	}
	return len(key) == 1 && printableASCII(key[0])
}

func printableASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

func call[Req, Resp any](p *publishes, w http.ResponseWriter, r *http.Request, name string, method func(context.Context, *Req) (*Resp, error)) {
	req := new(Req)
	text, err := readAll(r.Body)
	if err == nil && len(bytes.TrimSpace(text)) > 0 {
		err = p.codec.Unmarshal(text, req)
	}
	if err != nil {
		p.screen.fail(w, r, status.Error(codes.InvalidArgument, err.Error()))
		return
	}

	handle := func(ctx context.Context, _ any) (any, error) { return method(ctx, req) }
	resp, err := p.checks(callerOf(r), req, &grpc.UnaryServerInfo{FullMethod: name}, handle)
	if err == nil {
		text, err = p.codec.Marshal(resp)
	}
	if err != nil {
		p.screen.fail(w, r, err)
		return
	}

	w.Header().Set("Content-Type", jsonType)
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	_, _ = w.Write(text) //nolint:gosec,nolintlint // JSON, which gosec flags only in some runs; fails only if the client has disconnected
}

// callerOf returns the context of a request as a gRPC server would have it.
func callerOf(r *http.Request) context.Context {
	ctx := r.Context()
	key := r.Header["Authorization"]
	if key != nil {
		ctx = metadata.NewIncomingContext(ctx, metadata.MD{"authorization": key})
	}
	if address, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		ctx = peer.NewContext(ctx, &peer.Peer{Addr: net.TCPAddrFromAddrPort(address)})
	}
	return ctx
}
