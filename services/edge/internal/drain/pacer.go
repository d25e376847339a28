package drain

import (
	"math"
	"slices"
	"sync"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

const (
	// maxWait is the time in a handler's queue at which moves stop. Their rate equals the handler's capacity
	// when the wait is one second shorter, so the wait settles there; see [budget.share].
	maxWait = 1500 * time.Millisecond
	// firstRate is where the ramp starts, in calls per second of all moving edges.
	firstRate = 32
	// maxSaved is the longest time for which a budget grows without being spent.
	maxSaved = 50 * time.Millisecond
	// idleTime is the time without a move after which the pacer forgets the handlers.
	idleTime = 3 * time.Second
	// smoothing is the weight of the earlier clients in the moving average budget.joins.
	smoothing = 0.9
)

// Cost lists the calls that a client causes when it returns: the namespace of each join that calls
// a handler, and [Connect].
type Cost []string

// Connect stands for the connect handler in a [Cost], as in the reports of routers.
const Connect = "new sockets"

// Pacer has the budgets of the handlers. It reads no clock. All methods may be called
// concurrently, and the zero value is ready to use.
type Pacer struct {
	mu       sync.Mutex // guards the fields below
	asked    time.Time  // latest call of Admit with a cost
	informed bool       // the routers were polled since the pacer was idle
	budgets  []*budget
}

// Admit reports whether a client may be sent away now, and then charges its calls. Otherwise it
// names the handler that the client would wait for; the name is empty until routers have responded.
func (p *Pacer) Admit(now time.Time, c Cost) (handler string, ok bool) {
	if len(c) == 0 {
		return "", true
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.asked) >= idleTime {
		p.informed, p.budgets = false, nil
	}
	p.asked = now
	if !p.informed {
		return "", false
	}

	for _, b := range p.budgets {
		if b.calls(c) == 0 {
			continue
		}
		allowed := b.allows(now)
		if !allowed {
			return b.handler, false
		}
	}

	// The charges follow all checks, because a client that one handler refuses causes no calls at the others.
	for _, b := range p.budgets {
		b.charge(c)
	}
	return "", true
}

// Active reports whether the pacer needs the load of the handlers.
func (p *Pacer) Active(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Sub(p.asked) < idleTime
}

// Observe replaces the load of the handlers by what the routers report. A handler that no router
// reports does not delay moves.
func (p *Pacer) Observe(routers []*meshv1.GetHandlerLoadResponse) {
	loads := sum(routers)

	p.mu.Lock()
	defer p.mu.Unlock()
	earlier := p.budgets
	p.informed, p.budgets = true, nil
	for _, l := range loads {
		b := &budget{ramp: firstRate / l.edges}
		if i := slices.IndexFunc(earlier, func(b *budget) bool { return b.handler == l.handler }); i >= 0 {
			b = earlier[i]
		}
		b.load = *l
		p.budgets = append(p.budgets, b)
	}
}

// load is the state of one handler at all routers.
type load struct {
	handler string
	uses    map[string]bool // the names of a [Cost]

	capacity       float64 // calls per second; 0 if unknown
	routers        float64
	slowest        float64 // capacity of the slowest router that has calls; 0 for none
	queuedConnects float64
	queuedCalls    float64 // with the refused ones that will be repeated
	oldest         float64 // wait of a queued call, in seconds
	broken         bool    // at all routers; a single router may have a fault of its own
	edges          float64 // that move clients; at least 1
}

func sum(routers []*meshv1.GetHandlerLoadResponse) (loads []*load) {
	for _, router := range routers {
		for _, h := range router.GetHandlers() {
			i := slices.IndexFunc(loads, func(l *load) bool { return l.handler == h.GetTarget() })
			if i < 0 {
				i = len(loads)
				loads = append(loads, &load{handler: h.GetTarget(), uses: map[string]bool{}, broken: true, edges: 1})
			}
			loads[i].add(h)
			loads[i].edges = max(loads[i].edges, float64(router.GetMovingEdges()))
		}
	}
	return loads
}

func (l *load) add(h *fleetv1.HandlerState) {
	for _, name := range h.GetUses() {
		l.uses[name] = true
	}

	l.routers++
	l.capacity += h.GetRate()
	busy := h.GetInFlight()+h.GetWaitingConnects()+h.GetWaitingJoins() > 0
	rate := h.GetRate()
	slower := l.slowest == 0 || rate < l.slowest
	if busy && rate > 0 && slower {
		l.slowest = rate
	}

	l.queuedConnects += float64(h.GetWaitingConnects())
	l.queuedCalls += float64(h.GetWaitingPushes() + h.GetWaitingJoins() + h.GetDeferred())
	l.oldest = max(l.oldest, h.GetOldestWaitMs()/1000)
	l.broken = l.broken && h.GetCondition() == fleetv1.HandlerCondition_HANDLER_CONDITION_BROKEN
}

// calls returns how many calls of a client go to the handler.
func (l *load) calls(c Cost) (n float64) {
	for _, name := range c {
		if l.uses[name] {
			n++
		}
	}
	return n
}

// budget has the calls that moves may cause at one handler.
type budget struct {
	load

	ramp    float64   // calls per second
	credit  float64   // calls; a client may overdraw it, so that its number of channels has no limit
	updated time.Time // of credit
	refused bool      // the last client had to wait; only then does the ramp rise
	joins   float64   // average number of joins at this handler that follow a connect
}

// allows adds the credit since the last call, and reports whether the debt is paid.
func (b *budget) allows(now time.Time) bool {
	elapsed := min(now.Sub(b.updated), time.Second).Seconds()
	share := b.share()
	rate := min(b.ramp, share)
	b.credit = min(b.credit+rate*elapsed, rate*maxSaved.Seconds())
	b.updated = now

	if b.refused && b.ramp < share {
		b.ramp *= math.Exp2(elapsed)
	}
	b.refused = b.credit < 0 || rate == 0
	return !b.refused
}

// share returns the calls per second that the state of the handler allows this edge. That is the edge's part of the
// capacity, multiplied by the seconds that the expected wait in the queue stays below maxWait.
func (b *budget) share() float64 {
	if b.broken {
		return 0
	}

	capacity := b.capacity
	if b.slowest > 0 { // the calls of a client spread over all routers, and it needs them all
		capacity = min(capacity, b.slowest*b.routers)
	}
	if capacity == 0 { // the ramp has to find it
		capacity = b.ramp * b.edges
	}

	queued := b.queuedCalls + b.queuedConnects*(1+b.joins)
	wait := max(b.oldest, queued/capacity)
	return capacity / b.edges * max(maxWait.Seconds()-wait, 0)
}

// charge spends the credit for the calls of a client. If the client also connects through this handler, all but one of
// its calls are joins, and update their average.
func (b *budget) charge(c Cost) {
	calls := b.calls(c)
	b.credit -= calls

	if !b.uses[Connect] || !slices.Contains(c, Connect) {
		return
	}
	if b.joins == 0 {
		b.joins = calls - 1
	}
	b.joins = smoothing*b.joins + (1-smoothing)*(calls-1)
}
