package redisstore

import (
	"fmt"
	"slices"
	"sync"

	"github.com/redis/rueidis"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// Append implements [history.Store]. A publish of another site keeps its position if this
// history has issued it.
func (s *Store) Append(
	topic string, limits namespace.History, publishes []*meshv1.Publish, done func([]history.Appended, error),
) {
	s.AppendGathering(topic, limits, publishes, nil, done)
}

// AppendGathering is like Append, but lets publishes that arrive while the call waits in its queue share that call.
// Just before the first attempt, it calls joined to collect them. joined may be nil, and is not called if the append
// fails earlier.
func (s *Store) AppendGathering(
	topic string, limits namespace.History, publishes []*meshv1.Publish,
	joined func() []*meshv1.Publish, done func([]history.Appended, error),
) {
	s.appended.Store(true) // makes keepRegistered renew the registration as a writer
	c := appendCall(topic, limits, publishes)
	s.enqueue(c, joined, func() {
		if c.err != nil {
			s.noteFailure(topic, c.err)
			done(nil, c.err)
			return
		}

		// The script negates the offset of a duplicate. It returns 0 for a publish of another site if the history
		// already has a later one of that site.
		appended := make([]history.Appended, len(c.offsets))
		for i, offset := range c.offsets {
			absolute := uint64(max(offset, -offset)) //nolint:gosec // never negative
			at := channel.Position{Epoch: c.at.Epoch, Offset: absolute}
			appended[i] = history.Appended{Position: at, Repeated: offset < 0, Overtaken: offset == 0}
		}
		done(appended, nil)
	})
}

// Last implements [history.Store]. Publishes to other topics overtake it.
func (s *Store) Last(topic string, limits namespace.History, done func(channel.Position, error)) {
	c := appendCall(topic, limits, nil)
	c.onlyHead = true
	s.enqueue(c, nil, func() {
		if c.err != nil {
			s.noteFailure(topic, c.err)
		}
		done(c.at, c.err)
	})
}

// appendCall returns a call of append.lua. It is cheap, because its caller holds a lock of the router.
func appendCall(topic string, limits namespace.History, publishes []*meshv1.Publish) *scriptCall {
	r := request{script: &appendScript, topic: topic, slot: slotOf(topic), limits: limits, publishes: publishes}
	return &scriptCall{request: r}
}

// enqueue sends an ordered call after the earlier ones of its topic, and remembers the head that it returns.
//
// The call looks up the head and the tail only when its turn has come, because the calls before it change both.
func (s *Store) enqueue(c *scriptCall, joined func() []*meshv1.Publish, done func()) {
	var entry *knownHead
	s.queues.add(&queuedCall{
		scriptCall: c,
		prepare: func() {
			entry, c.knownHead = s.heads.entryFor(c.topic)
			c.root = s.root(c.topic)
			if joined != nil {
				c.publishes = append(slices.Clip(c.publishes), joined()...)
			}
			if len(c.publishes) > 0 {
				c.tail = s.tails.get(c.topic, c.waitingSince)
			}
			c.encode()
		},
		done: func() {
			if c.err == nil && !c.skipped {
				s.heads.set(entry, c.knownHead, nil)
				s.expiring.add(c.conn.sharding, s.headKey(c), c.texts) // the idempotency keys of removed messages
			}
			if c.tail != nil {
				c.tail.update(c)
			}
			done()
		},
	})
}

// runAll sends calls through the queues, and waits for their results.
func (s *Store) runAll(calls []*scriptCall) {
	var running sync.WaitGroup
	running.Add(len(calls))
	for _, c := range calls {
		if c.script == &appendScript {
			s.enqueue(c, nil, running.Done)
		} else {
			s.queues.add(&queuedCall{scriptCall: c, done: running.Done})
		}
	}
	running.Wait()
}

// encode sets the bodies of the publishes. If one cannot be encoded, the whole call fails before it is sent.
func (c *scriptCall) encode() {
	c.bodies = make([]string, len(c.publishes))
	for i, p := range c.publishes {
		stored := history.Stamp(p.GetBroadcast(), channel.Position{})
		stored.Topic = "" // Read adds the topic and the position
		body, err := proto.Marshal(stored)
		if err != nil {
			c.err = refusedError{fmt.Errorf("encode a message: %w", err)}
		}
		c.bodies[i] = rueidis.BinaryString(body)
	}
}

// appendArguments adds the keys and the values of append.lua, in the order in which that script reads them.
func (c *scriptCall) appendArguments(sh sharding, head string, keys []string, values packed) ([]string, packed) {
	ttl := milliseconds(c.limits.TTL)
	values = values.number(int64(c.limits.Size)).number(int64(c.limits.Bytes))
	values = values.decimal(ttl).decimal(ttl + milliseconds(history.KeyTime))

	for _, p := range c.publishes {
		if len(p.GetKey()) > 0 {
			keys = append(keys, sh.recordKey(head, p.GetKey()))
		}
		if len(p.GetContent()) > 0 {
			keys = append(keys, sh.recordKey(head, slices.Concat(p.GetKey(), p.GetContent())))
		}

		// The origin lets the script recognize a publish of another site that it has already, or that comes too late.
		var origin []byte
		if p.GetSite() != "" {
			b := p.GetBroadcast()
			origin = fmt.Appendf(nil, "%d %d %d %s", b.GetEpoch(), b.GetOffset(), p.GetSiteOrder(), p.GetSite())
		}
		values = values.bytes(p.GetKey()).bytes(p.GetContent()).bytes(origin)
	}
	return keys, values
}
