package callout

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/rpc"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// client has the methods of a router that an edge calls.
type client struct {
	handlerv1.ChannelHandlerClient
	meshv1.MeshServiceClient

	conn *grpc.ClientConn
}

// method is a method of the client.
type method[Req, Resp any] func(client, context.Context, *Req, ...grpc.CallOption) (*Resp, error)

// attempts is the maximum number of routers for one call.
const attempts = 2

// callRouter makes a call at the owner of a topic, or without a topic at any router. If
// this router certainly did not call the backend, callRouter tries another one. A new
// edge waits until it knows a router.
func callRouter[Req, Resp any](ctx context.Context, r *routers, topic string, req *Req, call method[Req, Resp]) (*Resp, error) {
	err := status.Error(codes.Unavailable, "no router is known")
	for _, m := range r.await(ctx, topic) {
		var resp *Resp
		var passed bool
		if resp, passed, err = callOne(ctx, r, m.Address, req, call); err == nil || passed {
			return resp, err
		}
	}
	return nil, err
}

// callOne makes a call at one router. passed is false if the backend certainly did not
// receive it.
func callOne[Req, Resp any](ctx context.Context, r *routers, address string, req *Req, call method[Req, Resp]) (resp *Resp, passed bool, err error) {
	w, err := r.take(address)
	if err != nil {
		return nil, false, err
	}
	defer r.release(w)
	var p peer.Peer
	resp, err = call(client{handlerv1.NewChannelHandlerClient(w.conn), meshv1.NewMeshServiceClient(w.conn), w.conn}, ctx, req, grpc.Peer(&p))
	switch status.Code(err) { //nolint:exhaustive // with all other codes, the backend may have received the call
	case codes.Unavailable:
		return resp, p.Addr != nil && !rpc.OtherCluster(err), err // without a peer, the call was not sent
	case codes.FailedPrecondition, codes.Unimplemented:
		return resp, false, err // the router has other namespaces, or an older version without handlers
	}
	return resp, true, err
}

// routers manages the connections to routers.
type routers struct {
	// Static after construction.
	source Routers
	dial   func(address string) (*grpc.ClientConn, error)

	turn atomic.Uint64

	mu     sync.Mutex // guards the fields below
	conns  map[string]*sharedConn
	closed bool
}

// sharedConn is a connection to one router. Its fields are guarded by the mutex of
// routers.
type sharedConn struct {
	conn  *grpc.ClientConn
	calls int  // in progress
	gone  bool // close it after the last call
}

func newRouters(source Routers, dial func(address string) (*grpc.ClientConn, error)) *routers {
	return &routers{source: source, dial: dial, conns: map[string]*sharedConn{}}
}

// checkInterval is the time between two checks for a router.
const checkInterval = 50 * time.Millisecond

// await returns the candidates as soon as there are any, or nil when ctx ends.
func (r *routers) await(ctx context.Context, topic string) []cluster.Member {
	for {
		if known := r.candidates(topic); len(known) > 0 {
			return known
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(checkInterval):
		}
	}
}

// candidates returns the routers for a call about a topic, in the order in which to try
// them.
func (r *routers) candidates(topic string) []cluster.Member {
	all := r.source.Routers()
	ready := slices.DeleteFunc(slices.Clone(all), func(m cluster.Member) bool { return m.State != cluster.StateReady })
	if len(ready) == 0 {
		ready = all
	}
	if len(ready) == 0 {
		return nil
	}
	first := int(r.turn.Add(1) % uint64(len(ready))) //nolint:gosec // less than a length
	ordered := slices.Concat(ready[first:], ready[:first])
	if topic != "" {
		owner := r.source.Owner(topic)
		if i := slices.IndexFunc(all, func(m cluster.Member) bool { return m.ID == owner }); i >= 0 {
			ordered = slices.DeleteFunc(ordered, func(m cluster.Member) bool { return m.ID == owner })
			ordered = slices.Insert(ordered, 0, all[i])
		}
	}
	return ordered[:min(attempts, len(ordered))]
}

// take returns the connection to an address for one call. The caller must call release
// afterwards.
func (r *routers) take(address string) (*sharedConn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, status.Error(codes.Unavailable, "this edge is stopping")
	}
	w := r.conns[address]
	if w == nil {
		conn, err := r.dial(address)
		if err != nil {
			return nil, status.Errorf(codes.Unavailable, "router: %v", err)
		}
		w = &sharedConn{conn: conn}
		r.conns[address] = w
	}
	w.calls++
	return w, nil
}

func (r *routers) release(w *sharedConn) {
	r.mu.Lock()
	w.calls--
	over := w.gone && w.calls == 0
	r.mu.Unlock()
	if over {
		_ = w.conn.Close() // there is nothing to flush
	}
}

// sweep closes the connections to removed routers.
func (r *routers) sweep() {
	known := map[string]bool{}
	for _, m := range r.source.Routers() {
		known[m.Address] = true
	}
	r.giveUp(func(address string) bool { return !known[address] }, false)
}

// close closes all connections permanently.
func (r *routers) close() {
	r.giveUp(func(string) bool { return true }, true)
}

// giveUp closes the matching connections, or marks them to be closed after their last
// call.
func (r *routers) giveUp(match func(address string) bool, forEver bool) {
	r.mu.Lock()
	r.closed = r.closed || forEver
	var idle []*sharedConn
	for address, w := range r.conns {
		if !match(address) {
			continue
		}
		delete(r.conns, address)
		w.gone = true
		if w.calls == 0 {
			idle = append(idle, w)
		}
	}
	r.mu.Unlock()
	for _, w := range idle {
		_ = w.conn.Close() // there is nothing to flush
	}
}
