package handover

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const (
	// HeartbeatTime is the longest silence of a stream.
	HeartbeatTime = 5 * time.Second
	// maxRelays leaves half of the streams of a connection between two routers to other calls.
	maxRelays = 2048
)

// IsToken reports whether a text has the form of a resume token, or is empty.
func IsToken(text string) bool {
	_, ok := parseToken(text)
	return ok
}

// call is one stream of a session.
type call struct {
	request   *routerv1.SubscribeRequest
	out       Stream
	relayed   bool     // the caller is a stopping router
	confirmed bool     // the backend has received Subscribed on its stream
	recalled  bool     // the stream has ended only so that the backend gets another confirmation
	at        position // after the last response

	awaited map[string]bool // the topics whose Resumed must still follow the confirmation
}

func (c *call) send(r *routerv1.SubscribeResponse) error {
	r.ResumeToken = c.at.token()
	c.confirmed = true
	return c.out.Send(r)
}

// Subscribe serves a valid request that has a resume token.
func (s *Sessions) Subscribe(request *routerv1.SubscribeRequest, out Stream) error {
	return s.serve(&call{request: request, out: out})
}

// Relay implements skein.mesh.v1. It is the successor's end of the stream that [Sessions.relay] opens.
func (s *Sessions) Relay(req *meshv1.RelayRequest, stream meshv1.HandoverService_RelayServer) error {
	if s.isStopping() || !s.config.Settled() { // two stopping routers must not relay to each other
		return errNotReady
	}

	c := &call{request: req.GetRequest(), out: relayed{stream}, relayed: true, confirmed: req.GetConfirmed()}
	c.awaited = map[string]bool{}
	for _, topic := range req.GetAwaited() {
		c.awaited[topic] = true
	}
	return s.serve(c)
}

type relayed struct {
	meshv1.HandoverService_RelayServer
}

// Send implements [Stream].
func (r relayed) Send(response *routerv1.SubscribeResponse) error {
	return r.HandoverService_RelayServer.Send(&meshv1.RelayResponse{Response: response})
}

func (s *Sessions) serve(c *call) error {
	c.at, _ = parseToken(c.request.GetResumeToken()) // package api has checked it
	err := s.serveHere(c)

	// A session also moves away from a router that keeps running, when its backend sends the token to another one.
	// The backend has a new stream then, so this one needs no relay.
	mustRelay := errors.Is(err, errStopping)
	if !mustRelay && errors.Is(err, errMoved) {
		mustRelay = s.isStopping()
	}
	if mustRelay {
		return s.relay(c)
	}
	return err
}

// serveHere continues the session of a token, or else begins a new one.
func (s *Sessions) serveHere(c *call) error {
	if c.at.id == "" {
		return s.begin(c)
	}

	se, err := s.obtain(c.out.Context(), origin{id: c.at.id}, c.request)
	if err == nil {
		reader, ok := s.attach(se, c.at.seen)
		if ok {
			return s.send(c, se, reader, true)
		}
		se.end(errLost) // The backlog does not have the responses that follow the token.
	} else if !errors.Is(err, errUnknown) {
		return err
	}

	// A backend that has received Subscribed would not notice that a new session lacks messages.
	if c.confirmed {
		return errLost
	}
	return s.begin(c)
}

// begin serves a new session.
func (s *Sessions) begin(c *call) error {
	se, err := s.obtain(c.out.Context(), origin{}, c.request)
	if err != nil {
		return err
	}

	c.at = position{id: se.id}
	reader, _ := s.attach(se, 0) // nothing was sent, so nothing is forgotten
	return s.send(c, se, reader, false)
}

// attach makes a stream the reader of a session.
func (s *Sessions) attach(se *session, seen uint64) (reader int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	reader, ok = se.backlog.attach(seen)
	if ok {
		se.expiry.Stop()
	}
	return reader, ok
}

// detach ends a session with its stream, unless an erasure or the stop of a router may have ended that stream. In those
// cases the backend is expected to return with its token, so the session waits for [HoldTime].
func (s *Sessions) detach(c *call, se *session, reader int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case !se.backlog.current(reader) || se.ctx.Err() != nil:
		// A later stream is responsible for the session, or it has ended already.
	case c.recalled || c.relayed || s.stopping || se.giving:
		se.expiry.Reset(HoldTime)
	default:
		se.end(errLost)
	}
}

// keep returns how many sent responses a session keeps, in case the stream breaks before the backend has read them.
// Behind a relay, they pass the buffers of two streams, and this router cannot tell whether the backend keeps up. The
// session therefore keeps a whole queue of them, regardless of their age.
func (s *Sessions) keep(c *call) retention {
	if c.relayed {
		return retention{bytes: s.config.QueueBytes}
	}
	return retention{bytes: min(s.config.QueueBytes, s.memory.share(keptBytes)), ages: true}
}

// send confirms a stream, and sends the responses of its session until either ends.
func (s *Sessions) send(c *call, se *session, reader int, continued bool) error {
	defer s.detach(c, se, reader)

	// The backlog waits on a sync.Cond, which notices neither the end of a context nor a deadline by itself.
	ctx := c.out.Context()
	defer context.AfterFunc(ctx, se.backlog.wake)()
	alarm := time.AfterFunc(HeartbeatTime, se.backlog.wake)
	defer alarm.Stop()
	staysQuiet := func() bool {
		deadline := time.Now().Add(HeartbeatTime)
		alarm.Reset(HeartbeatTime)
		return se.backlog.await(ctx, reader, deadline)
	}

	err := s.confirm(c, se, reader, continued)
	for err == nil && ctx.Err() == nil {
		var r *routerv1.SubscribeResponse
		r, err = se.backlog.take(reader, s.keep(c), c.awaited)
		switch {
		case r != nil:
			c.at.seen++
			err = c.send(r)
		case err == nil:
			quiet := staysQuiet()
			if quiet {
				err = c.send(heartbeat())
			}
		}
	}

	c.recalled = errors.Is(err, errErased)
	return cmp.Or(err, status.FromContextError(ctx.Err()).Err())
}

// confirm begins a stream. If the backend has a confirmation already, the relay drops this one. The losses in the
// backlog then stay unannounced, so the stream ends with errErased at the first of them.
func (s *Sessions) confirm(c *call, se *session, reader int, continues bool) error {
	first := confirmation{continued: continues, awaited: c.awaited}
	if !c.confirmed {
		first = se.backlog.confirm(reader, continues)
	}
	c.awaited = first.awaited

	subscribed := &routerv1.Subscribed{Router: s.config.ID, Continued: &first.continued}
	err := c.send(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Subscribed{Subscribed: subscribed}})
	for _, r := range first.resumed {
		if err == nil {
			err = c.send(r)
		}
	}
	return err
}

// relay serves a stream of this stopping router from the first successor that accepts it. Streams above
// the limit end at once, and their sessions wait at the successor.
func (s *Sessions) relay(c *call) error {
	defer s.relays.Add(-1)
	relays := s.relays.Add(1)
	if relays > maxRelays {
		if c.confirmed { // Moving tells the backend that the error which follows means no loss.
			return cmp.Or(c.send(moving(nil)), errStopping)
		}
		return errStopping
	}

	ctx, cancel := context.WithCancel(c.out.Context())
	defer cancel()
	req := &meshv1.RelayRequest{Request: proto.CloneOf(c.request), Confirmed: c.confirmed}
	if c.confirmed {
		req.Request.ResumeToken = c.at.token()
		req.Awaited = slices.Collect(maps.Keys(c.awaited))
	}

	for _, router := range s.successors() {
		stream, first, err := s.openRelay(ctx, router, req)
		switch status.Code(err) { //nolint:exhaustive // another router may accept it
		case codes.OK:
			return c.forward(first, stream)
		case codes.Aborted: // The session is lost, so no other successor could continue it.
			return err
		}
	}
	return errStopping
}

func (s *Sessions) openRelay(
	ctx context.Context, router string, req *meshv1.RelayRequest,
) (meshv1.HandoverService_RelayClient, *routerv1.SubscribeResponse, error) {
	successor, err := s.client(router)
	if err != nil {
		return nil, nil, err
	}
	stream, err := successor.Relay(ctx, req)
	if err != nil {
		return nil, nil, err
	}
	first, err := stream.Recv()
	return stream, first.GetResponse(), err
}

func heartbeat() *routerv1.SubscribeResponse {
	return &routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Heartbeat{Heartbeat: &routerv1.Heartbeat{}}}
}

func moving(token *string) *routerv1.SubscribeResponse {
	kind := &routerv1.SubscribeResponse_Moving{Moving: &routerv1.Moving{}}
	return &routerv1.SubscribeResponse{Kind: kind, ResumeToken: token}
}

// forward announces the move, and passes on the responses of the successor.
func (c *call) forward(subscribed *routerv1.SubscribeResponse, stream meshv1.HandoverService_RelayClient) error {
	if !c.confirmed {
		if err := c.out.Send(subscribed); err != nil {
			return err
		}
	}

	for r := moving(subscribed.ResumeToken); ; {
		if err := c.out.Send(r); err != nil {
			return err
		}
		next, err := stream.Recv()
		switch status.Code(err) {
		case codes.OK:
			r = next.GetResponse()
		case codes.Aborted, codes.ResourceExhausted:
			return err
		default: // about the connection between the routers
			return status.Errorf(codes.Unavailable, "this router is leaving, and cannot relay the subscription: %s",
				status.Convert(err).Message())
		}
	}
}
