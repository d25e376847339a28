package session

import (
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// maxReplaySpans limits the spans for one page of one client. Without it, a storm of reconnects
// would create a span for each client and each traced message.
const maxReplaySpans = 32

// span is an optional span: the zero value is not recorded.
type span struct {
	context []byte
	end     func(protocol.Report)
}

func spanOf(s *protocol.Span) span {
	if s == nil {
		return span{}
	}
	recorded, _ := s.Host.(span)
	return recorded
}

func (s *Shared) beginSpan(name protocol.SpanName, topic string, within []byte, wait protocol.Wait) (own span) {
	if s.Tracer != nil {
		own.context, own.end = s.Tracer.Record(name, topic, within, wait)
	}
	return own
}

// report adds what the session knows to the facts of a span.
func (s *Session) report(topic string, facts protocol.Facts) protocol.Report {
	r := protocol.Report{Facts: facts, Connection: s.connection()}
	if ns := s.shared.CurrentNamespaces().Of(topic); ns != nil {
		r.Namespace = ns.Topics
	}
	return r
}

// publish passes a broadcast to the mesh. If it is traced, it carries the context of its span.
func (s *Session) publish(e protocol.Publish) {
	p, b, topic := e.Push, e.Broadcast, e.Broadcast.Topic
	if within := spanOf(p.Span()).context; within != nil {
		b.Trace = within
	}

	own := s.shared.beginSpan(protocol.PublishSpan, b.Topic, b.Trace, e.Wait)
	if own.end == nil {
		s.shared.Mesh.Publish(b, func(err error) { s.published(p, topic, err) })
		return
	}

	b.Trace = own.context
	r := s.report(b.Topic, protocol.Facts{User: e.User, Key: e.Key, Code: protocol.PushFailed})
	r.Message = new(b)
	s.shared.Mesh.Publish(b, func(err error) {
		r.Err = err
		own.end(r)
		s.published(p, topic, err)
	})
}

// published reports the result of a push, behind the broadcast that it has caused.
func (s *Session) published(p *protocol.Push, topic string, err error) {
	s.expedite(func(c *protocol.Channel) bool { return c.Topic() == topic })
	s.post(protocol.Published{Push: p, Err: err})
}

// read reads a history, in a span of its own if the join is traced. The reads of several joins
// share a call, which can be in only one of their traces.
func (s *Session) read(e protocol.Read) {
	c, after := e.Channel, e.After
	done := func(p *hub.Page, err error) { s.post(protocol.Page{Channel: c, Page: p, Err: err}) }

	// An owner announces its position to an edge that subscribes, so the topic's first client may have it already.
	// An outdated one is safe, because the client receives everything after it.
	if needsOnlyHead := after == (channel.Position{}) && e.Latest == 0; needsOnlyHead {
		if head := channelOf(c).announced(); head.Epoch != 0 {
			done(&hub.Page{Last: head}, nil)
			return
		}
	}

	var own span
	if within := spanOf(e.Span).context; within != nil {
		own = s.shared.beginSpan(protocol.ReadSpan, c.Topic(), within, protocol.Wait{})
	}

	end := own.end
	if end == nil {
		s.shared.Histories.ReadForClient(nil, c.Topic(), after, e.Latest, done)
		return
	}
	s.shared.Histories.ReadForClient(own.context, c.Topic(), after, e.Latest, func(p *hub.Page, err error) {
		end(s.report(c.Topic(), protocol.Facts{Since: after, Err: err, Code: protocol.JoinFailed}))
		done(p, err)
	})
}

// traceReplay adds a span to the trace of each message that the client receives from the history.
func (s *Session) traceReplay(e protocol.Replayed) {
	topic, spans := e.Channel.Topic(), 0
	for i := 0; i < len(e.Broadcasts) && spans < maxReplaySpans; i++ {
		b := &e.Broadcasts[i]
		excluded := b.ExceptUser != "" && b.ExceptUser == e.User
		if b.Trace == nil || excluded {
			continue
		}

		spans++
		own := s.shared.beginSpan(protocol.ReplaySpan, topic, b.Trace, protocol.Wait{})
		if own.end != nil {
			r := s.report(topic, protocol.Facts{User: e.User})
			r.Message, r.Link = b, spanOf(e.Join).context
			own.end(r)
		}
	}
}
