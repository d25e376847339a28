package handlers

import (
	"container/list"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

const (
	// keepTime is how long a call is kept for a retry. It covers a client's longest pause.
	keepTime = 2 * time.Minute
	// maxPause and maxAskedPause limit the pause in which the retries of a failed push are refused: the first after
	// a timeout, and the second if the backend has asked for the pause.
	maxPause      = 10 * time.Second
	maxAskedPause = time.Minute
	// retryTime is how long after its pause an unanswered push counts as lost. It covers the usual pauses of a client,
	// and a reconnect.
	retryTime = 20 * time.Second

	// maxKept limits the memory of the kept calls, in bytes. The oldest go first, because a retry comes within seconds.
	maxKept = 32 << 20
	// keptOverhead estimates the memory of a kept call without its result, in bytes.
	keptOverhead = 1 << 10
)

// keptCall is what the retry of a push with a key needs to know about an ended call. Without it, each retry of a slow
// message would start the same work again, and time out again. The mutex of the [pushOrder] guards it.
type keptCall struct {
	result      pushResult // zero if a retry must call the handler again
	awaited     bool       // the client has certainly not received that result
	pausedUntil time.Time  // no call follows before this time

	lost    func(lossReason) // counts a loss; call it without the mutex
	bytes   int
	element *list.Element
	expiry  *time.Timer
}

// collect returns the result. It returns a rejection only once, because the user may correct its cause, and send the
// message again.
func (k *keptCall) collect() pushResult {
	result := k.result
	k.awaited = false
	if !result.accepted() {
		k.result = pushResult{}
	}
	return result
}

// refusal returns the result for a retry during the pause. The client waits until the pause ends, because a retry that
// waited here would keep other calls of its edge away from the routers.
func (k *keptCall) refusal() pushResult {
	pausing := status.New(codes.ResourceExhausted, "this push pauses after a failure, and was not sent")
	return pushResult{err: callstream.WithRetry(pausing, time.Until(k.pausedUntil))}
}

// keep keeps an ended call with a key if a retry may need it, and otherwise removes it. It returns the calls that had
// to make room although their clients still need them. The caller holds the mutex of the order.
func (c call) keep(ctx context.Context, p *pushCall, result pushResult, how ending) (displaced []*keptCall) {
	ps := &c.pushes
	p.unanswered = how.unanswered() || p.unanswered && result.temporary()
	pause := pauseAfter(result.err, how)

	// The timeout of the edge has begun earlier than that of the router, so it can miss a result that is nearly late.
	// If another push has waited for this call (p.ended), the edge has probably given up on it too.
	complete := result.resp != nil && result.receipt.Failed == nil
	awaited := complete && how.stayedOpen
	mayBeMissed := p.ended != nil || how.took >= c.edgeTimeout()*9/10
	keepsResult := awaited || complete && mayBeMissed && result.accepted()
	if !keepsResult && pause == 0 && !p.unanswered {
		delete(ps.byKey, p.key)
		return nil
	}

	later := call{Proxy: c.Proxy, route: c.route} // so that the request is not kept
	k := &keptCall{awaited: awaited, pausedUntil: time.Now().Add(pause), bytes: keptOverhead + p.once.bytes()}
	k.lost = func(reason lossReason) { later.countLoss(ctx, reason) }
	if keepsResult {
		k.result = result
		k.bytes += proto.Size(result.resp) + proto.Size(result.caller)
	}
	if p.unanswered {
		ps.expectRetry(p, max(pause, callstream.RetryAfter(result.err))+retryTime)
	}
	return ps.add(p, k)
}

// pauseAfter returns the pause before the next call for a message. After a timeout, it leaves the backend's workers to
// others for a while. The router enforces it, because edges pass on a time to retry only with overloaded.
func pauseAfter(err error, how ending) (pause time.Duration) {
	if err == nil || status.Code(err) == codes.ResourceExhausted {
		return 0
	}

	if how.late {
		pause = min(how.took, maxPause)
	}
	return max(pause, min(callstream.RetryAfter(err), maxAskedPause))
}

// expectRetry counts a loss if p is still the latest call of its key after some time.
func (ps *pushOrder) expectRetry(p *pushCall, within time.Duration) {
	time.AfterFunc(within, func() {
		ps.mu.Lock()
		deserted := ps.byKey[p.key] == p
		p.unanswered = false
		ps.mu.Unlock()

		if deserted {
			p.kept.lost(neverRetried)
		}
	})
}

// add keeps a call for keepTime. It returns the calls that it has displaced, as in [call.keep]. The caller holds mu.
func (ps *pushOrder) add(p *pushCall, k *keptCall) (displaced []*keptCall) {
	p.kept = k
	k.element = ps.kept.PushBack(p)
	ps.keptBytes += k.bytes
	k.expiry = time.AfterFunc(keepTime, func() {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		ps.forget(p)
	})

	for ps.keptBytes > maxKept && ps.kept.Len() > 0 {
		oldest, _ := ps.kept.Front().Value.(*pushCall)
		if oldest.kept.awaited || oldest.unanswered {
			displaced = append(displaced, oldest.kept)
		}
		ps.forget(oldest)
	}
	return displaced
}

// forget removes a kept call, unless that has happened already. The caller holds mu.
func (ps *pushOrder) forget(p *pushCall) {
	if ps.byKey[p.key] != p {
		return
	}

	delete(ps.byKey, p.key)
	ps.kept.Remove(p.kept.element)
	ps.keptBytes -= p.kept.bytes
	p.kept.expiry.Stop()
}

// temporary reports whether the client repeats the push after this result.
func (r pushResult) temporary() bool {
	switch status.Code(r.err) { //nolint:exhaustive // all others are final, as at the edge
	case codes.DeadlineExceeded, codes.Unavailable, codes.ResourceExhausted, codes.Canceled, codes.FailedPrecondition:
		return true
	}
	return false
}

// accepted reports whether the handler has accepted the push.
func (r pushResult) accepted() bool {
	reply := r.resp.GetReply().GetStatus()
	return r.resp != nil && (reply == "" || reply == "ok")
}

// isFor reports whether a caller may receive the result. Two clients without a user can choose the same key, and a
// response that changes its channel was made for that channel alone.
func (r pushResult) isFor(caller *handlerv1.Caller) bool {
	if r.resp == nil {
		return false
	}

	sameSocket := r.caller.GetConnectionId() == caller.GetConnectionId()
	changesChannel := r.resp.GetAssigns() != "" || r.resp.GetStop() || r.resp.GetPresence() != nil
	if changesChannel {
		return sameSocket && r.caller.GetJoinRef() == caller.GetJoinRef()
	}

	identified := sameSocket || caller.GetUser() != ""
	return identified && r.caller.GetUser() == caller.GetUser()
}
