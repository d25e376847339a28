package simulate

import (
	"math/rand/v2"
	"time"
)

// named is an option value with a name and a description.
type named[T any] struct {
	name, about string
	value       T
}

func namesOf[T any](all []named[T]) []string {
	var names []string
	for _, n := range all {
		names = append(names, n.name)
	}
	return names
}

func choose[T any](all []named[T], name string) (value T) {
	for _, n := range all {
		if n.name == name {
			return n.value
		}
	}
	return value
}

// policy is how a load balancer selects an edge.
type policy struct {
	ignoresWeights bool // ignores the weights of edges
	pick           func(b *balancer, total int) *server
}

func policies() []named[policy] {
	return []named[policy]{
		{"roundrobin", "HAProxy's roundrobin with agent-check: weighted round robin", policy{pick: (*balancer).inTurn}},
		{"leastconn", "HAProxy's leastconn with agent-check: fewest connections of this load balancer, in proportion to the weights", policy{pick: (*balancer).lowestLoad}},
		{"random", "random selection, in proportion to the weights", policy{pick: (*balancer).atRandom}},
		{"plain-roundrobin", "round robin without weights, as in nginx", policy{ignoresWeights: true, pick: (*balancer).inTurn}},
		{"plain-leastconn", "fewest connections of this load balancer, without weights, as nginx's least_conn", policy{ignoresWeights: true, pick: (*balancer).lowestLoad}},
	}
}

// fall is the number of consecutive failed agent checks after which an edge gets no new
// connections.
const fall = 3

// server is the state of an edge in a load balancer.
type server struct {
	edge        *edge
	weight      int // 0: no new connections
	failed      int // consecutive agent checks
	connections int // opened by this load balancer
	turn        int // for smooth weighted round robin
	nextCheck   time.Duration
	tried       bool // rejected a connection in the current attempt
}

// balancer is a load balancer. It knows the edges only from their last agent checks.
type balancer struct {
	// Static after construction.
	policy policy
	inter  time.Duration
	random *rand.Rand

	// State.
	servers []*server
	epoch   int // number of reloads
	next    int // start of the search in lowestLoad
}

// meet adds an edge. The load balancer has already checked an edge that is ready.
func (b *balancer) meet(e *edge, now time.Duration) {
	s := &server{edge: e, nextCheck: now + time.Duration(b.random.Int64N(int64(b.inter)))}
	if e.state == ready {
		s.weight = 100
	}
	b.servers = append(b.servers, s)
}

// poll runs the agent checks that are due.
func (b *balancer) poll(now time.Duration) {
	for _, s := range b.servers {
		if now < s.nextCheck {
			continue
		}

		s.nextCheck += b.inter
		weight, ok := s.edge.agent(now)
		switch {
		case ok && b.policy.ignoresWeights && weight > 0:
			s.weight, s.failed = 100, 0
		case ok:
			s.weight, s.failed = weight, 0
		default:
			s.failed++
			if s.failed >= fall {
				s.weight = 0
			}
		}
	}
}

// reload starts a new process. Open connections stay in the old process, and the new one
// does not count them.
func (b *balancer) reload() {
	b.epoch++
	for _, s := range b.servers {
		s.connections = 0
		s.turn = 0
		s.weight = min(s.weight, 100)
	}
}

// connect selects an edge that accepts the connection. After a rejection it tries another
// edge, at most three times, as with `option redispatch`.
func (b *balancer) connect(now time.Duration) *edge {
	const attempts = 4
	var found *server
	for range attempts {
		total := 0
		for _, s := range b.servers {
			if s.usable() {
				total += s.weight
			}
		}
		if total == 0 {
			break
		}

		s := b.policy.pick(b, total)
		if s.edge.accepts(now) {
			found = s
			break
		}
		s.tried = true
	}

	for _, s := range b.servers {
		s.tried = false
	}

	if found == nil {
		return nil
	}
	found.connections++
	return found.edge
}

func (s *server) usable() bool { return s.weight > 0 && !s.tried }

// closed updates the count when a connection of the current process ends.
func (b *balancer) closed(e *edge, epoch int) {
	if epoch != b.epoch {
		return
	}
	for _, s := range b.servers {
		if s.edge == e {
			s.connections--
			return
		}
	}
}

// inTurn is smooth weighted round robin: each server adds its weight to its turn. The
// server with the highest turn is selected, and the total is subtracted from it.
func (b *balancer) inTurn(total int) *server {
	var best *server
	for _, s := range b.servers {
		if !s.usable() {
			continue
		}
		s.turn += s.weight
		if best == nil || s.turn > best.turn {
			best = s
		}
	}

	best.turn -= total
	return best
}

// lowestLoad selects the server with the fewest connections in proportion to its weight.
// Equal servers are selected in turn.
func (b *balancer) lowestLoad(int) *server {
	var best *server
	at := 0
	for i := range b.servers {
		j := (b.next + i) % len(b.servers)
		s := b.servers[j]
		lower := best == nil || (s.connections+1)*best.weight < (best.connections+1)*s.weight
		if s.usable() && lower {
			best, at = s, j
		}
	}

	b.next = at + 1
	return best
}

func (b *balancer) atRandom(total int) *server {
	left := b.random.IntN(total)
	for _, s := range b.servers {
		if !s.usable() {
			continue
		}
		left -= s.weight
		if left < 0 {
			return s
		}
	}
	return nil
}
