package serf

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	gossip "github.com/hashicorp/serf/serf"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/wait"
)

// This file tells a crash from a pause, and runs only if failure_timeout is above its default.
//
// To memberlist, a crash is only silence, so a longer timeout would delay every failover. But a paused process keeps
// its port and its connections. So [Serf.Members] omits a silent member at once if its port is closed, if a later
// process has its address, or if it has closed a connection since its last response. The last rule is for containers,
// whose address vanishes with them. A member that responds again is listed again.

// crashInterval is the time between two checks of each member.
const crashInterval = 500 * time.Millisecond

// vitals is what is known about a member that memberlist counts as alive. It is guarded by the mutex of [Serf].
type vitals struct {
	checking     bool
	responded    time.Time // when the last successful check began
	disconnected time.Time // set by [Serf.Disconnected]
	crashed      bool
}

// Disconnected reports that an established connection to a member has ended.
func (s *Serf) Disconnected(m cluster.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.vitals[nodeName(m)]; v != nil {
		v.disconnected = time.Now()
	}
}

// crashed reports whether the member with a name has ended, although memberlist still waits for it.
func (s *Serf) crashed(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.vitals[name] != nil && s.vitals[name].crashed
}

// watchCrashes follows the timeouts and the crashes of the other members, until ctx ends or this one leaves.
func (s *Serf) watchCrashes(ctx context.Context, agent *gossip.Serf) {
	var checks sync.WaitGroup
	defer checks.Wait()
	tick := time.NewTicker(crashInterval)
	defer tick.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-s.review:
		}
		if agent.State() != gossip.SerfAlive {
			return
		}

		nodes := agent.Members()
		s.limitTimeout(nodes)
		alive := slices.DeleteFunc(nodes, func(m gossip.Member) bool { return m.Status != gossip.StatusAlive })
		for _, node := range s.beginChecks(alive) {
			checks.Go(func() {
				began := time.Now()
				s.endCheck(node, began, examine(agent, node, alive))
			})
		}
	}
}

// beginChecks returns the other members whose previous check has ended.
func (s *Serf) beginChecks(alive []gossip.Member) (due []gossip.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()

	maps.DeleteFunc(s.vitals, func(name string, v *vitals) bool {
		return !v.checking && !slices.ContainsFunc(alive, func(m gossip.Member) bool { return m.Name == name })
	})
	for _, node := range alive {
		if s.vitals[node.Name] == nil {
			s.vitals[node.Name] = &vitals{}
		}
		v := s.vitals[node.Name]
		if !v.checking && node.Name != nodeName(s.self) {
			v.checking = true
			due = append(due, node)
		}
	}
	return due
}

// sign is the result of a check.
type sign int

const (
	responds sign = iota
	silent
	ended
)

// examine pings a member over UDP. If that fails, it tries a join, because only TCP reveals a closed port.
func examine(agent *gossip.Serf, node gossip.Member, alive []gossip.Member) sign {
	_, err := agent.Memberlist().Ping(node.Name, &net.UDPAddr{IP: node.Addr, Port: int(node.Port)})
	if err == nil {
		return responds
	}
	if slices.ContainsFunc(alive, func(other gossip.Member) bool { return succeeds(other, node) }) {
		return ended
	}
	if agent.State() != gossip.SerfAlive {
		return silent
	}

	_, err = agent.Memberlist().Join([]string{address(node)})
	switch {
	case err == nil:
		return responds
	case vacant(err):
		return ended
	}
	return silent
}

// succeeds reports whether a is a later process at the address of b.
func succeeds(a, b gossip.Member) bool {
	later, errA := decodeTags(a.Tags)
	earlier, errB := decodeTags(b.Tags)
	return errA == nil && errB == nil && address(a) == address(b) && later.Incarnation > earlier.Incarnation
}

func (s *Serf) endCheck(node gossip.Member, began time.Time, result sign) {
	s.mu.Lock()
	v := s.vitals[node.Name]
	before := v.crashed
	v.checking = false
	if result == responds {
		v.responded = began
		v.crashed = false
	} else if result == ended || v.disconnected.After(v.responded) {
		v.crashed = true
	}
	crashed := v.crashed
	s.mu.Unlock()

	if crashed == before {
		return
	}
	if crashed {
		s.config.Log.Info("gossip: member has ended, not waiting for failure_timeout", "name", node.Name)
		s.noteVanished(gossip.MemberEvent{Type: gossip.EventMemberFailed, Members: []gossip.Member{node}})
	}
	s.noteTwins()
	wait.Wake(s.changed)
}
