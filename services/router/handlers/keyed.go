package handlers

import (
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

const (
	// maxDoublings limits the overtime of a push whose calls keep getting no response.
	maxDoublings = 3
	// callsBeforeRest is the number of calls that may fail late before a push rests. A restart ends two of them.
	callsBeforeRest = 3
	restTime        = time.Minute
	// rememberTime covers a rest, and the longest pause of a client.
	rememberTime = 2 * time.Minute
	// maxRemembered limits the memory of the pushes that have no call, and of all results, in bytes.
	maxRemembered = 32 << 20
	pushOverhead  = 1 << 10
)

// keyedPushes has the pushes with a key that have a call now, or whose client will probably repeat them. The zero
// value is ready.
type keyedPushes struct {
	mu    sync.Mutex // guards the fields below, and those of the pushes
	byKey map[string]*keyedPush
	bytes int
}

// keyedPush is one message of a client, with all its calls.
type keyedPush struct {
	// Static after construction.
	key   string
	began time.Time
	once  publishedOnce

	// Guarded by the mutex of keyedPushes.
	users   int // the requests of edges, and the calls
	turns   int // calls so far
	open    int // of these, the ones that have not ended
	spent   int // the ones that have ended after their timeout
	expired int // and that had no response within their overtime, while others had
	told    int // turns when the client received a final failure
	rests   time.Time

	firstEnded bool // until then, the crash of another call is not final

	last    pushed        // the result for the next retry; zero for none
	failure error         // of the latest call that may be repeated
	changed chan struct{} // is closed when a call ends; nil unless a retry waits
	settled chan struct{} // is closed at the next result; nil unless a retry has begun a call
	bytes   int           // of maxRemembered
	forget  *time.Timer
}

// turn is one call of a push.
type turn struct {
	overtime

	number int // from 1
}

// arrive returns the push with a key, and a turn if the request has to call the handler. The caller must call
// depart, and end for the turn.
func (ps *keyedPushes) arrive(key string, caller *handlerv1.Caller) (*keyedPush, *turn) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	now, p := time.Now(), ps.byKey[key]
	if p == nil {
		if ps.byKey == nil {
			ps.byKey = map[string]*keyedPush{}
		}
		p = &keyedPush{key: key, began: now, once: publishedOnce{turn: make(chan struct{}, 1)}}
		ps.byKey[key] = p
	}
	p.users++
	// A call that has ended late may still occupy a worker, so only one may follow it at a time.
	if p.last.isFor(caller) || p.open > 1 || p.open == 1 && p.spent > 0 || now.Before(p.rests) {
		return p, nil
	}
	p.users++
	p.turns++
	p.open++
	if p.turns > 1 && p.settled == nil {
		p.settled = make(chan struct{})
	}
	limit := usualOvertime << min(max(p.expired-1, 0), maxDoublings)
	return p, &turn{overtime{limit: limit, repeated: p.turns > 1, settled: p.settled}, p.turns}
}

// end records the result of a call.
func (ps *keyedPushes) end(p *keyedPush, t *turn, result pushed) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p.open--
	p.firstEnded = p.firstEnded || t.number == 1
	if t.late {
		p.spent++
	}
	switch {
	case !t.alone: // the whole backend may be down, and the push must follow soon after it is back
	case t.expired:
		p.expired++
	case t.late && result.temporary() && p.spent >= callsBeforeRest:
		p.rests = time.Now().Add(restTime) // a proxy may have given up while the handler works on
	}
	switch {
	case result.temporary():
		p.failure = result.err
	case t.number == 1 && !t.late && !p.last.crashed(): // its own request returns it
	case result.succeeded(), t.number > p.told && (!p.last.succeeded() || !p.last.isFor(result.caller)):
		p.last = result
		if p.settled != nil {
			close(p.settled)
			p.settled = nil
		}
	}
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
	ps.release(p)
}

// result returns the result for a retry, or else a channel that is closed when there may be one.
func (ps *keyedPushes) result(p *keyedPush, caller *handlerv1.Caller) (_ pushed, changed <-chan struct{}) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	switch result := p.last; {
	case result.crashed() && !p.firstEnded: // a unique index or a lock may have stopped only the copy
	case result.isFor(caller):
		if !result.succeeded() { // the user may correct the cause, and send the same message again
			p.last, p.told = pushed{}, p.turns
		}
		return result.seenBy(caller), nil
	case p.open == 0 && p.failure != nil:
		return pushed{err: p.failure}, nil
	case p.open == 0:
		return pushed{err: errNoResponse}, nil
	}
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return pushed{}, p.changed
}

// depart ends a request.
func (ps *keyedPushes) depart(p *keyedPush) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.release(p)
}

// release forgets a push without users, at once unless it was slow. The caller holds mu.
func (ps *keyedPushes) release(p *keyedPush) {
	p.users--
	if p.users > 0 {
		return
	}
	if p.forget != nil {
		p.forget.Stop()
	}
	ps.bytes -= p.bytes
	p.bytes = 0
	if p.spent == 0 && p.last.caller == nil || ps.bytes+pushOverhead > maxRemembered {
		delete(ps.byKey, p.key)
		return
	}
	p.bytes = pushOverhead + p.once.bytes()
	// Large results use only half of the memory, so that the pushes themselves are still remembered.
	if size := proto.Size(p.last.resp) + proto.Size(p.last.caller); ps.bytes+size <= maxRemembered/2 {
		p.bytes += size
	} else {
		p.last = pushed{}
	}
	ps.bytes += p.bytes
	p.forget = time.AfterFunc(rememberTime, func() {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		if p.users == 0 && ps.byKey[p.key] == p {
			ps.bytes -= p.bytes
			delete(ps.byKey, p.key)
		}
	})
}

// temporary reports whether the client repeats the push after this result.
func (r pushed) temporary() bool {
	switch status.Code(r.err) { //nolint:exhaustive // all others are final, as at the edge
	case codes.DeadlineExceeded, codes.Unavailable, codes.ResourceExhausted, codes.Canceled, codes.FailedPrecondition:
		return true
	}
	return false
}

// crashed reports whether the handler has failed instead of deciding.
func (r pushed) crashed() bool { return status.Code(r.err) == codes.Internal }

// succeeded reports whether the handler has accepted the push, and its broadcasts are published.
func (r pushed) succeeded() bool {
	reply := r.resp.GetReply().GetStatus()
	return r.resp != nil && r.receipt.Failed == nil && (reply == "" || reply == "ok")
}

// isFor reports whether a caller may receive the result. Two clients without a user can choose the same key.
func (r pushed) isFor(caller *handlerv1.Caller) bool {
	if r.caller == nil || r.caller.GetUser() != caller.GetUser() {
		return false
	}
	return caller.GetUser() != "" || r.caller.GetConnectionId() == caller.GetConnectionId()
}

// seenBy returns the result for a caller. What the response changes in a channel has ended with that channel.
func (r pushed) seenBy(caller *handlerv1.Caller) pushed {
	same := r.caller.GetConnectionId() == caller.GetConnectionId() && r.caller.GetJoinRef() == caller.GetJoinRef()
	if r.resp != nil && !same {
		r.resp = &handlerv1.PushResponse{Reply: r.resp.GetReply(), Pushes: r.resp.GetPushes()}
	}
	return r
}
