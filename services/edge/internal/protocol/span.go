package protocol

import (
	"slices"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
)

// SpanName is the work that a span of an edge covers.
type SpanName string

// The names.
const (
	JoinSpan    SpanName = "edge join"
	PushSpan    SpanName = "edge push" // to a handler, or refused by the edge
	PublishSpan SpanName = "edge publish"
	ReadSpan    SpanName = "edge read history"
	ReplaySpan  SpanName = "edge replay"
)

// Recorder records the spans of sessions.
type Recorder interface {
	// Record starts a span that includes an earlier wait. within is the context of its parent; nil for none. It
	// returns the context of the new span and a function that ends it. Both are nil if it is not recorded.
	Record(name SpanName, topic string, within []byte, wait Wait) (context []byte, end func(Report))
}

// Facts are what the protocol knows about a join or a push at its end. Each field may be empty.
type Facts struct {
	User, Event, Key string
	Err              error
	Code             ResultCode       // of Err
	Since, Start     channel.Position // The client has sent this cursor, and its channel begins after that one.
	Recovered        bool             // the history had every broadcast after Since
}

// Report describes a span at its end.
type Report struct {
	Facts

	Connection channel.Connection
	Namespace  string
	Message    *channel.Broadcast // that is published or replayed; nil for none
	Link       []byte             // context of a related span; nil for none
}

// Span is the trace of a join or a push.
type Span struct {
	Name   SpanName
	Topic  string
	Within []byte // context of the parent
	Wait   Wait
	Facts  Facts // complete before [EndSpan]
	Host   any   // belongs to the executor of the effects
}

func (s *step) beginSpan(span *Span, a attempt) {
	if s.Traced {
		span.Name, span.Topic = a.name, a.topic
		span.Within = s.who().trace
		span.Wait = a.wait
		s.do(BeginSpan{span})
	}
}

// endSpan ends the span of a channel, which may be nil. code applies only with an error.
func (s *step) endSpan(span *Span, c *Channel, code ResultCode, err error) {
	if s.Traced {
		span.Facts.User = s.userOf(c)
		span.Facts.Code = code
		span.Facts.Err = err
		s.do(EndSpan{span})
	}
}

// attempt is the message of a client, for its span.
type attempt struct {
	name              SpanName
	topic, event, key string
	wait              Wait
}

// traceRefusal gives a span to a message that the edge refuses before any work. c may be nil.
func (s *step) traceRefusal(a attempt, c *Channel, code ResultCode, err error) {
	if s.Traced && a.topic != "" {
		span := &Span{Facts: Facts{Event: a.event, Key: a.key}}
		s.beginSpan(span, a)
		s.endSpan(span, c, code, err)
	}
}

// traceReplay reports the broadcasts of a page after a position, if one of them has a trace. join
// is nil for later pages.
func (s *step) traceReplay(c *Channel, page *hub.Page, after channel.Position, join *Span) {
	if !s.Traced {
		return
	}

	first := slices.IndexFunc(page.Broadcasts, func(b channel.Broadcast) bool {
		return b.Trace != nil && b.Position.Offset > after.Offset
	})
	if first >= 0 {
		s.do(Replayed{c, s.userOf(c), page.Broadcasts[first:], join})
	}
}
