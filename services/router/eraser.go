package router

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// eraseTime limits the attempts of one call. It is short enough for callers to learn the cause of a failure: the Go
// and Node clients turn to another router after 4 s, and the command line gives up after 5 s.
const eraseTime = 3500 * time.Millisecond

// eraser clears a history in two steps. The owner of the topic removes the messages, and then each router removes the
// copies that it keeps for resume tokens and other sites. docs/decisions/0052-erasure.md has the reasons.
type eraser struct {
	meshv1.UnimplementedErasureServiceServer

	router *Router
}

// Erase implements [api.Eraser].
func (e eraser) Erase(ctx context.Context, topic string) (*routerv1.ClearHistoryResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, timeToErase(ctx))
	defer cancel()
	deadline, _ := ctx.Deadline()

	backoff := wait.Backoff{First: 20 * time.Millisecond, Max: 500 * time.Millisecond}
	var cause string
	for {
		head, err := e.attempt(ctx, topic)
		if err == nil {
			return &routerv1.ClearHistoryResponse{Cursor: head.String(), OnlyThisSite: e.router.sites != nil}, nil
		}
		if status.Code(err) != codes.Unavailable {
			return nil, err
		}

		if cause == "" || time.Now().Before(deadline) { // an attempt that was cut short says little
			cause = status.Convert(err).Message()
		}
		if !wait.Sleep(ctx, backoff.Next()) {
			return nil, status.Errorf(codes.Unavailable, "the messages may not be erased yet, try again: %s", cause)
		}
	}
}

// timeToErase leaves time for the response, so that a caller near its deadline learns the cause of a failure too.
func timeToErase(ctx context.Context) time.Duration {
	deadline, limited := ctx.Deadline()
	if !limited {
		return eraseTime
	}
	return min(eraseTime, time.Until(deadline)*9/10)
}

// attempt runs both steps once. If the first one fails after it has removed messages, the second still follows.
func (e eraser) attempt(ctx context.Context, topic string) (channel.Position, error) {
	erased, err := e.callOwner(ctx, &meshv1.EraseHistoryRequest{Topic: topic})
	if erased == nil {
		return channel.Position{}, err
	}

	head := channel.Position{Epoch: erased.GetEpoch(), Offset: erased.GetOffset()}
	e.eraseCopies(topic, head)
	peersErr := e.callPeers(ctx, &meshv1.EraseBacklogsRequest{Topic: topic, Epoch: head.Epoch, Offset: head.Offset})
	return head, cmp.Or(err, peersErr)
}

// callOwner can return a response together with an error.
func (e eraser) callOwner(ctx context.Context, req *meshv1.EraseHistoryRequest) (*meshv1.EraseHistoryResponse, error) {
	owner := e.router.exchange.Topic(req.GetTopic()).Owner
	conn, isPeer := e.router.mesh.Conn(owner)
	if !isPeer { // this router is the owner, or reports that there is none
		erased, err := e.EraseHistory(ctx, req)
		return cmp.Or(erased, erasedDespite(err)), err
	}

	erased, err := meshv1.NewErasureServiceClient(conn).EraseHistory(ctx, req)
	return cmp.Or(erased, erasedDespite(err)), peerFailure(owner, err)
}

// erasedDespite returns the response in an error of EraseHistory, or nil.
func erasedDespite(err error) *meshv1.EraseHistoryResponse {
	for _, detail := range status.Convert(err).Details() {
		if erased, ok := detail.(*meshv1.EraseHistoryResponse); ok {
			return erased
		}
	}
	return nil
}

// callPeers skips a leaving router, which has handed its subscriptions over. It also skips an unreachable one, which
// has only messages under way, and would fail every call for as long as its address is wrong.
func (e eraser) callPeers(ctx context.Context, req *meshv1.EraseBacklogsRequest) error {
	suspects := e.router.exchange.Suspects()
	var calls errgroup.Group
	for _, member := range e.router.exchange.View().GetMembers() {
		conn, connected := e.router.mesh.Conn(member.GetId())
		reachable := connected && !slices.Contains(suspects, member.GetId())
		if !reachable || member.GetState() == meshv1.State_STATE_LEAVING {
			continue
		}

		calls.Go(func() error {
			_, err := meshv1.NewErasureServiceClient(conn).EraseBacklogs(ctx, req)
			return peerFailure(member.GetId(), err)
		})
	}
	return calls.Wait()
}

// peerFailure converts the error of a call to another router, which may be nil, to one for the backend.
func peerFailure(id string, err error) error {
	if err == nil || status.Code(err) == codes.FailedPrecondition {
		return err
	}
	return status.Errorf(codes.Unavailable, "router %s: %s", id, status.Convert(err).Message())
}

// EraseHistory implements skein.mesh.v1.
func (e eraser) EraseHistory(
	ctx context.Context, req *meshv1.EraseHistoryRequest,
) (*meshv1.EraseHistoryResponse, error) {
	topic := req.GetTopic()
	if !e.router.hasHistory(topic) {
		return nil, status.Errorf(codes.FailedPrecondition,
			"topic %q has no history; check its name, and the option history of its namespace", topic)
	}

	var causes []string
	if err := e.awaitOtherSites(ctx, topic); err != nil {
		causes = append(causes, err.Error())
	}

	rivals := e.rivals() // first, because one can return at any time
	head, err := e.router.exchange.Histories.Clear(ctx, topic)
	if err != nil {
		causes = append(causes, err.Error())
	}
	if len(rivals) > 0 {
		causes = append(causes, fmt.Sprintf(
			"unreachable routers may still serve the history from their memory: %s; reconnect or replace them",
			strings.Join(rivals, ", ")))
	}

	erased := &meshv1.EraseHistoryResponse{Epoch: head.Epoch, Offset: head.Offset}
	if len(causes) == 0 {
		return erased, nil
	}

	failure := status.New(codes.Unavailable, strings.Join(causes, "; "))
	if head.Epoch != 0 {
		failure, _ = failure.WithDetails(erased) // it fails only for the code OK
	}
	return nil, failure.Err()
}

// awaitOtherSites waits for the messages that are crossing the bridge. It leaves a third of the time for the other
// steps, so that even a call that fails erases what it can.
func (e eraser) awaitOtherSites(ctx context.Context, topic string) error {
	if e.router.sites == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, timeToErase(ctx)*2/3)
	defer cancel()
	return e.router.sites.state.AwaitPublishes(ctx, topic)
}

// rivals returns the ids of the routers that may have another history of a topic.
func (e eraser) rivals() []string {
	if e.router.deps.store != nil { // both sides of a network partition use the same one
		return nil
	}

	ids := append(e.router.exchange.Absence.Rivals(), e.router.split.Groups.Rivals()...)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// EraseBacklogs implements skein.mesh.v1.
func (e eraser) EraseBacklogs(
	_ context.Context, req *meshv1.EraseBacklogsRequest,
) (*meshv1.EraseBacklogsResponse, error) {
	e.eraseCopies(req.GetTopic(), channel.Position{Epoch: req.GetEpoch(), Offset: req.GetOffset()})
	return &meshv1.EraseBacklogsResponse{}, nil
}

// eraseCopies is the second step at this router.
func (e eraser) eraseCopies(topic string, head channel.Position) {
	e.router.sessions.Erase(topic, head)
	if e.router.sites != nil {
		e.router.sites.state.DropQueued(topic)
	}
}
