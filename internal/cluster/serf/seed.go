package serf

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	gossip "github.com/hashicorp/serf/serf"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/cluster/seeds"
	"github.com/skein-mesh/skein/internal/wait"
)

// Times between two attempts to join a seed.
const (
	// joinBalanced applies to the first attempts while a seed leads to no ready router. Its address
	// may be that of a load balancer, which has selected this member or another new one.
	joinBalanced     = 40 * time.Millisecond
	balancedAttempts = 25
	// joinMissing applies while a seed is not a member: a seed that restarts has no other way to find the fleet, and
	// waits only a little longer than this. It also applies for one joinIdle after the members have changed, because
	// a seed still responds after it has left.
	joinMissing = 400 * time.Millisecond
	// joinIdle applies otherwise. It reconnects two halves of a fleet that have forgotten each other.
	joinIdle = 10 * time.Second
)

const resolveTimeout = 2 * time.Second

// seed joins the members behind one entry of the list of seeds.
type seed struct {
	// Static after construction.
	serf    *Serf
	agent   *gossip.Serf
	address string // its host may be a name
	stop    context.CancelFunc

	latest contact // guarded by the mutex of serf
}

// contact is the result of an attempt to join a seed.
type contact struct {
	hasResult    bool      // false until the first attempt has ended
	reached      bool      // an address leads to a member, which may be this one
	indirect     bool      // no member advertises that address, so it may be that of a load balancer
	missing      bool      // an address leads to no member
	unresponsive bool      // it is unknown whether a process runs at such an address, as after a timeout
	answered     bool      // the process at such an address has accepted the connection, but not this member
	attemptBegan time.Time // when the attempt after this one began; zero unless it is in progress
}

// mayHideMembers reports whether the seed may have members that this one cannot reach.
func (c contact) mayHideMembers() bool {
	if !c.hasResult || c.unresponsive {
		return true
	}

	attempting := !c.attemptBegan.IsZero()
	return attempting && time.Since(c.attemptBegan) > joinMissing
}

// run joins the seed again and again until ctx ends. The constants above explain the pauses.
//
// A load balancer can connect this member to itself, or to another new one, although a fleet runs. So behind such an
// address, run keeps searching until it knows a ready router, and makes its first attempts in quick succession.
func (d *seed) run(ctx context.Context) {
	var changed time.Time // when the members last changed
	for attempt := 1; ; attempt++ {
		members := alive(d.agent)
		c := d.attempt(ctx, slices.Collect(maps.Values(members)))
		if ctx.Err() != nil {
			return
		}

		searching := c.indirect && !d.serf.knowsReadyRouter()
		quickRetry := searching && attempt < balancedAttempts
		if !c.reached {
			d.serf.missSeeds()
		} else if !d.serf.Joined() {
			// During the quick attempts, a member that has reached only itself must not conclude that it is the first.
			conclusive := !quickRetry || len(d.serf.Members()) > 1
			if conclusive {
				d.serf.firstJoin()
			}
		}

		pause := joinMissing
		if quickRetry {
			pause = joinBalanced
		}

		// The next attempt follows after one pause if there is a reason for it, and otherwise after joinIdle.
		began := time.Now()
		for due := false; !due; {
			if !wait.Sleep(ctx, seeds.Jitter(pause)) {
				return
			}
			if !maps.Equal(members, alive(d.agent)) {
				changed = time.Now()
			}
			changedRecently := time.Since(changed) < joinIdle
			due = c.missing || searching || changedRecently || time.Since(began) >= joinIdle
		}
	}
}

// attempt joins all addresses of the seed at the same time. known has the addresses of the living members, which
// count as reached without a join.
func (d *seed) attempt(ctx context.Context, known []string) (c contact) {
	d.record(func(latest *contact) { latest.attemptBegan = time.Now() })
	addresses, err := d.resolve(ctx)
	dns, isLookup := errors.AsType[*net.DNSError](err)
	timedOut := isLookup && dns.IsTimeout
	c = contact{hasResult: true, missing: len(addresses) == 0, unresponsive: timedOut}

	errs := make([]error, len(addresses))
	var joins sync.WaitGroup
	for i, address := range addresses {
		if !slices.Contains(known, address) && d.agent.State() == gossip.SerfAlive {
			// Serf would join one address after the other. memberlist logs the cause of a failure.
			joins.Go(func() {
				errs[i] = d.serf.checkID(address)
				if errs[i] == nil {
					_, errs[i] = d.agent.Memberlist().Join([]string{address})
				}
			})
		}
	}
	joins.Wait()

	known = slices.Collect(maps.Values(alive(d.agent)))
	for i, err := range errs {
		if err == nil {
			c.reached = true
			c.indirect = c.indirect || !slices.Contains(known, addresses[i])
			continue
		}

		c.missing = true
		c.unresponsive = c.unresponsive || !vacant(err)
		c.answered = c.answered || !strings.Contains(err.Error(), "dial tcp")
	}

	d.record(func(latest *contact) { *latest = c })
	return c
}

func (d *seed) record(change func(*contact)) {
	d.serf.mu.Lock()
	defer d.serf.mu.Unlock()
	change(&d.latest)
}

// vacant reports whether a join failed because no process has the address. The second text is
// that of ::1 on a machine without IPv6. memberlist keeps only the text of an error.
func vacant(err error) bool {
	return strings.Contains(err.Error(), "refused") || strings.Contains(err.Error(), "cannot assign requested address")
}

// resolve returns "ip:port" for each address of the seed.
func (d *seed) resolve(ctx context.Context) (addresses []string, err error) {
	host, port, err := net.SplitHostPort(d.address)
	if err != nil || net.ParseIP(host) != nil { // strategies return only valid addresses
		return []string{d.address}, err
	}

	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := d.serf.config.Resolve(ctx, host)
	if err != nil {
		d.serf.config.Log.Debug("gossip: resolve seed", "seed", d.address, "error", err)
	}

	for _, ip := range ips {
		addresses = append(addresses, net.JoinHostPort(ip, port))
	}
	return addresses, err
}

func (s *Serf) knowsReadyRouter() bool {
	id := s.Self().ID
	return slices.ContainsFunc(s.Members(), func(m cluster.Member) bool {
		return m.ID != id && m.Role == cluster.RoleRouter && m.State == cluster.StateReady
	})
}
