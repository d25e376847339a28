package callout

import (
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/namespace"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// Limits for the leave events of one namespace. They come in bursts, because clients lose
// their network together, and no client waits for them. So their queue is longer than that
// of joins and pushes, and they leave most of the backend to these.
const (
	leaveShare    = 4  // divides the calls in progress, and multiplies [Config.WaitBytes]
	minLeaveCalls = 16 // concurrent calls
	maxLeaveWait  = 5 * time.Minute
	leavePause    = 200 * time.Millisecond // before a call is repeated
	maxLeavePause = 5 * time.Second
)

func (c *Callout) newLeavePool() *pool {
	return &pool{unfinished: &c.unfinished, closed: c.closed, limits: func() (int, int) {
		calls, room := c.callLimits()
		return max(calls/leaveShare, minLeaveCalls), room * leaveShare
	}}
}

// Leave implements [session.Backend]. The timeout of the namespace begins when a router
// sends the event. Events that may not have reached the handler are counted and logged.
func (c *Callout) Leave(ns *namespace.Namespace, who protocol.Caller, reason protocol.LeaveReason) {
	req := &handlerv1.LeaveRequest{Caller: c.caller(who), Reason: reasonOf(reason)}

	o := c.spec(callstream.Leave, ns, who)
	o.root, o.pool = true, c.poolsOf(ns).leaves
	o.timeout += o.patience // its wait at the router
	o.patience = maxLeaveWait

	call := &callstream.Call{Request: req, Response: &handlerv1.LeaveResponse{}}
	c.send(o, call, func(err error) {
		if err != nil {
			c.lost.add(lostLeaves{ns.Topics, err.Error()})
		}
	})
}

// lostLeaves is a group of leave events that failed.
type lostLeaves struct{ namespace, reason string }

// losses counts failed leave events until they are logged.
type losses struct {
	mu     sync.Mutex // guards counts
	counts map[lostLeaves]int
}

func (l *losses) add(group lostLeaves) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counts == nil {
		l.counts = map[lostLeaves]int{}
	}
	l.counts[group]++
}

func (l *losses) pending() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.counts) > 0
}

// logLosses logs the losses since its last call.
func (c *Callout) logLosses() {
	c.lost.mu.Lock()
	counts := c.lost.counts
	c.lost.counts = nil
	c.lost.mu.Unlock()

	for group, n := range counts {
		c.log.Warn("leave events failed, and the handler may not have them", "namespace", group.namespace, "reason", group.reason, "events", n)
	}
}
