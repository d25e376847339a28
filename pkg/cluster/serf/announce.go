package serf

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	gossip "github.com/hashicorp/serf/serf"
)

const (
	pingInterval = time.Second
	// blockedPings is the number of lost pings in a row that congestion does not explain.
	blockedPings = 5
)

// peer is what this member knows about its path to another one.
type peer struct {
	told    uint64 // the latest change of this member that has had a way to the peer
	lost    int    // pings in a row
	onlyTCP bool
}

// announce sends each change of this member over TCP to the members that UDP does not reach, until
// ctx ends. They would otherwise learn it from the periodic exchange of the full state, and for many
// seconds two routers would own the same topics.
func (s *Serf) announce(ctx context.Context, agent *gossip.Serf) {
	tick := time.NewTicker(pingInterval)
	defer tick.Stop()
	peers := map[string]*peer{}
	for turn := 0; ; turn++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-s.news:
		}
		peers = s.visit(agent, peers, turn)
	}
}

// visit pings the members that have news or have lost a ping, and one of the others in turn. It
// returns the current peers by name.
func (s *Serf) visit(agent *gossip.Serf, before map[string]*peer, turn int) map[string]*peer {
	self, change := nodeName(s.Self()), s.states.Load()+1 // the start is the first change
	others := slices.DeleteFunc(agent.Members(), func(m gossip.Member) bool { return m.Status != gossip.StatusAlive || m.Name == self })
	slices.SortFunc(others, func(a, b gossip.Member) int { return strings.Compare(a.Name, b.Name) })
	peers := map[string]*peer{}
	var pings sync.WaitGroup
	for i, m := range others {
		p := before[m.Name]
		if p == nil {
			p = &peer{}
		}
		peers[m.Name] = p
		if p.told != change || p.lost > 0 || i == turn%len(others) {
			pings.Go(func() { p.reach(agent, m, change) })
		}
	}
	pings.Wait()
	var blocked []string
	for _, m := range others {
		if peers[m.Name].onlyTCP {
			blocked = append(blocked, address(m))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onlyTCP = strings.Join(blocked, ", ")
	return peers
}

// reach pings a member. Without a response, it exchanges the full state if there is news, or to
// tell a blocked port from a process that has ended.
func (p *peer) reach(agent *gossip.Serf, m gossip.Member, change uint64) {
	if _, err := agent.Memberlist().Ping(m.Name, &net.UDPAddr{IP: m.Addr, Port: int(m.Port)}); err == nil {
		*p = peer{told: change}
		return
	}
	p.lost++
	unexplained := p.lost%blockedPings == 0 && !p.onlyTCP
	if p.told == change && !unexplained || agent.State() != gossip.SerfAlive {
		return
	}
	_, err := agent.Memberlist().Join([]string{address(m)}) // memberlist logs a failure, and the periodic exchange follows
	p.told = change
	p.onlyTCP = err == nil && p.lost >= blockedPings
}
