package attach

import (
	"errors"
	"time"

	"github.com/skein-mesh/skein/internal/pump"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
)

// maxGaps limits the gap notices in the queue of one stream.
const maxGaps = 1 << 16

var errBehind = errors.New("the edge has missed messages of too many topics")

// Admits implements [fanout.Stream].
func (p *edgeStream) Admits(b *meshv1.Broadcast) bool {
	if p.ended.Load() || p.kept.load.Admits(b.GetTopic(), broadcastSize(b)) {
		return true
	}

	confirmationsLate := time.Now().UnixMicro() < p.delayed.Load()
	return confirmationsLate && p.out.Cost() < 2*pump.MaxBatchBytes
}

// noteDelay detects a congested stream from the edge. Confirmations then arrive late although the
// edge keeps up, so only the queue shows whether it is slow.
func (p *edgeStream) noteDelay(publishes []*meshv1.Publish) {
	const late, valid = 200 * time.Millisecond, time.Second
	if len(publishes) == 0 {
		return
	}

	sent := time.UnixMicro(int64(publishes[0].GetBroadcast().GetPublishedUs())) //nolint:gosec // a time
	if now := time.Now(); now.Sub(sent) > late {
		p.delayed.Store(now.Add(valid).UnixMicro())
	}
}

// overflow handles a delivery that found the queue full. The queue has a quarter more room for topics with little
// traffic. Any other delivery is dropped, and the edge must learn of that. If the message is in a history, the edge
// notices its missing position. Otherwise a gap notice is queued instead, one for each topic. The caller holds order.
func (p *edgeStream) overflow(b *meshv1.Broadcast) (queued bool) {
	topic := b.GetTopic()
	fitsExtraRoom := p.out.Cost()+broadcastSize(b) <= p.server.queueBytes/4*5
	inHistory, noticeIsQueued := b.GetEpoch() != 0, p.gaps[topic]
	switch {
	case fitsExtraRoom && p.kept.load.Quiet(topic):
		queued = true
	case inHistory || noticeIsQueued:
		return false
	case len(p.gaps) >= maxGaps: // the next stream cannot continue, which is a notice for all topics
		p.ended.Store(true)
		p.kick(errBehind)
	default:
		if p.gaps == nil {
			p.gaps = map[string]bool{}
		}
		p.gaps[topic] = true
		b = fanout.Gap(topic)
	}

	p.out.Add(item{delivery: b})
	p.kept.add(b)
	return queued
}

// acknowledge confirms interests. Their new subscribers do not see the notices that are queued
// already, so the next drop needs another one.
func (p *edgeStream) acknowledge(interests []*meshv1.Interest, ack *meshv1.InterestAck) {
	p.order.Lock()
	defer p.order.Unlock()

	for _, i := range interests {
		for _, topic := range i.GetAdd() {
			delete(p.gaps, topic)
		}
	}
	p.push(item{interestAck: ack})
}

// pack packs items, and records which notices have left the queue.
func (p *edgeStream) pack(items []item) *meshv1.AttachResponse {
	m := pack(items)
	m.Tallies = p.newTallies()
	if m.GetView() != nil { // a new edge must know of an absence that ends before the first heartbeat
		m.Rounds = p.server.exchange.Absence.Rounds()
	}

	for _, b := range m.GetDeliveries() {
		isNotice := b.GetEvent() == "" // every message has an event, and a [fanout.Gap] has none
		if isNotice {
			p.order.Lock()
			delete(p.gaps, b.GetTopic())
			p.order.Unlock()
		}
	}
	return m
}
