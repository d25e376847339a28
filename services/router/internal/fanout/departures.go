package fanout

import (
	"maps"
	"math/rand/v2"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// The streams of a leaving router end without interrupting any subscription. But gossip can report its stop while these
// streams are broken, or have just come back. So the router has to prove that all messages which it has ordered are
// here. It does that by passing on a cut that only it was sent: the cut reaches it on the link that has carried the
// filters, and its marker returns behind its deliveries.

// stage is how far this router has followed the life of another one.
type stage int

const (
	stageUnmet   stage = iota + 1 // it was joining and had no link so far, so it has ordered nothing
	stageMet                      // it may have ordered messages
	stageLeaving                  // its proof was requested, or has failed
)

// process is a router in gossip.
type process struct {
	incarnation uint64
	stage       stage
}

// FollowMembers handles a change of gossip. It must precede the release of the next view, for which a leaving router
// waits, so that this router passes the cut on before it exits.
func (bs *Backends) FollowMembers() {
	maps.DeleteFunc(bs.processes, func(id string, p process) bool {
		listed := bs.members.Router(id)
		return listed == nil || listed.GetIncarnation() != p.incarnation
	})

	for id, state := range bs.members.Others() {
		before := bs.processes[id].stage
		next := stageMet
		switch {
		case state == meshv1.State_STATE_LEAVING:
			next = stageLeaving
		case state == meshv1.State_STATE_JOINING && bs.peers[id].Link == nil:
			next = stageUnmet
		}
		bs.processes[id] = process{bs.members.Router(id).GetIncarnation(), max(before, next)}

		beginsToLeave := next == stageLeaving && before != stageLeaving
		if beginsToLeave && before != stageUnmet {
			bs.requestProof(id)
		}
	}
}

// meet records that a router has a link.
func (bs *Backends) meet(id string) {
	if p := bs.processes[id]; p.stage == stageUnmet {
		bs.processes[id] = process{p.incarnation, stageMet}
	}
}

func (bs *Backends) requestProof(id string) {
	anyEstablished := bs.size > bs.waiting.Len()
	if !anyEstablished {
		return
	}

	canProve := bs.acked[id] != 0 && bs.peers[id].Hello != nil
	if !canProve {
		bs.Interrupt()
		return
	}

	cut := rand.Uint64() //nolint:gosec // no secret
	bs.unproved[id] = cut
	bs.peers.Send(id, &meshv1.PeerRequest{Cuts: []uint64{cut}})
}

// Mark handles the marker of a peer, see [Cuts.Mark].
func (bs *Backends) Mark(from string, cut uint64) {
	if awaited, owes := bs.unproved[from]; owes && awaited == cut {
		delete(bs.unproved, from)
	}
	bs.Cuts.Mark(from, cut)
}

// InboundDown handles the end of a peer's stream.
func (bs *Backends) InboundDown(id string) {
	bs.giveUpProof(id)
	bs.Cuts.InboundDown(id)
}

// giveUpProof interrupts the subscriptions if a leaving router owes its proof.
func (bs *Backends) giveUpProof(id string) {
	if _, owes := bs.unproved[id]; owes {
		delete(bs.unproved, id)
		bs.Interrupt()
	}
}
