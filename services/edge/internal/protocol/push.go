package protocol

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// Reasons for which a push is rejected.
const (
	ErrEventDenied rights.Error = "event not allowed"
	errEarlier     rights.Error = "earlier push failed"
)

// Push is a push without a result. Only the steps of its client change it. A push that cannot get its result at once
// counts as pending until [Push.finish], and waits in one of two ways:
//
//   - A relayed push without a key counts in the relays of its channel. Later pushes do not wait for it.
//   - A push that has a key or goes to a handler is the work.push of its channel. It blocks the queue.
//
// A push with a token waits as a [renewal] instead.
type Push struct {
	channel    *Channel
	ref, topic phx.Term
	quiet      bool  // the client wants no reply
	keyed      bool  // the client repeats the push until it has a result
	size       int32 // These bytes count towards the limit of waiting messages.
	call       *call // nil unless a handler decides
}

// Span returns the span of a push to a handler, and otherwise nil.
func (p *Push) Span() *Span {
	if p.call == nil {
		return nil
	}
	return &p.call.span
}

// replyText replies with an object that has one member.
func (p *Push) replyText(s *step, member, text string) {
	response := Payload{Data: phx.WithMember(nil, member, []byte(phx.Text(text)))}
	c := p.channel
	f, _ := c.encodeReply(c.replyRef(), p.ref, p.topic, Reply{Payload: response}) // never fails for text
	p.reply(s, f, nil)
}

// startPush handles a message that is neither a join nor a leave. It returns false if the message
// has to wait.
func startPush(s *step, c *Channel, event string, waited message) bool {
	m := waited.Message
	key, follows, keyed := pushkey.Parse(termText(m.Ref))
	if !keyed && !m.Binary {
		m.Payload, key, follows, keyed = pushkey.Take(m.Payload)
	}

	r := s.dialect(c.ns).Push(c.ns, c.options(), event, m)
	p := &Push{channel: c, ref: m.Ref, topic: m.Topic, quiet: r.Quiet && !keyed, keyed: keyed}
	a := attempt{PushSpan, c.topic, r.Event, key, s.waitOf(waited)}

	earlierFailed := c.work != nil && c.work.keyFailed
	invalidKey := key == "" || len(key) > pushkey.MaxLen
	switch {
	case !s.closed && c.work.joinOverdue(s.Now): // on a closed socket, no client waits for that join
		p.deny(s, a, PushFailed, channel.ErrUnavailable)
	case keyed && follows && earlierFailed: // it would overtake the retry of the earlier push
		p.deny(s, a, PushFailed, errEarlier)
	case waited.shed:
		p.deny(s, a, PushFailed, errShed())
	case keyed && invalidKey:
		p.deny(s, a, pushDenied, rights.Error(fmt.Sprintf("key must be 1 to %d bytes", pushkey.MaxLen)))
	case r.Kind == RenewsToken || r.Kind == ReplacesToken:
		startRenewal(s, p, r)
	case r.Kind == ReadsID:
		p.replyText(s, "connection_id", s.connectionID())
	case r.Kind == ReadsEdge:
		p.replyText(s, "edge", s.PublicEdge)
	case r.Kind == UpdatesEntry:
		change, err := changeForUpdate(s, c, m)
		p.track(s, change, err)
	default:
		return p.decide(s, r, m, a)
	}
	return true
}

// decide applies the rules of the namespace to an event for other clients, and then refuses, relays or executes it, or
// calls the handler. It returns false, without any effect, if the push has to wait for earlier ones.
func (p *Push) decide(s *step, r PushRequest, m phx.Message, a attempt) bool {
	c := p.channel
	byHandler := c.ns.Push == namespace.PushHandler
	b := channel.Broadcast{Topic: c.topic, Event: r.Event, Binary: m.Binary, Payload: m.Payload}

	var change presenceChange
	err := cmp.Or(c.rules(s).MayPush(c.access().token), r.Err)
	invalid := channel.ValidateEvent(r.Event)
	switch {
	case len(r.Event) > channel.MaxEventLen:
		err = rights.Error(fmt.Sprintf("event is longer than the limit of %d bytes", channel.MaxEventLen))
	case invalid != nil: // reserved for the protocol, or not a string
		return p.crash(s, a, rights.Error(invalid.Error()))
	case err != nil:
	case r.Kind != Broadcasts:
		change, err = changeForTrack(s, c, r)
	case !c.ns.AllowsEvent(s.dialect(c.ns).EventName(b)):
		err = ErrEventDenied
	case byHandler && p.lostUser(s):
		err = grant.ErrExpired
	case !byHandler && !canRelay(&m, &b):
		return p.crash(s, a, ErrNoFields)
	}

	switch {
	case err != nil:
		p.deny(s, a, pushDenied, err)
	case byHandler && c.relays > 0: // Pushes that were relayed before a reload are still in flight.
		return false
	case int(c.relays) >= s.Limits.Unanswered: // The queue to the router belongs to all clients.
		return false
	case byHandler:
		p.callHandler(s, b, a, change)
	case r.Kind != Broadcasts:
		p.track(s, change, nil)
	default:
		if r.ExcludeSender {
			b.Except = s.Connection
		}
		p.relay(s, b, m, a)
	}
	return true
}

// canRelay reports whether the edge can publish the push m as the broadcast b without a handler.
func canRelay(m *phx.Message, b *channel.Broadcast) bool {
	validPayload := m.Object || m.Binary
	return validPayload && b.Validate() == nil
}

// crash handles a push that would raise an exception in a Phoenix channel. A client that repeats its pushes receives
// the reason instead. crash returns false if the replies to earlier pushes have to be sent first.
func (p *Push) crash(s *step, a attempt, why error) bool {
	switch {
	case p.keyed:
		p.deny(s, a, pushDenied, why)
	case p.channel.relaying():
		return false
	default:
		s.traceRefusal(a, p.channel, crashed, why)
		s.do(PushRejected{a.topic, a.event, Reason(why), ""})
		p.channel.crash(s)
	}
	return true
}

// track executes a push that only changes the client's presence, or refuses it if err is set.
func (p *Push) track(s *step, change presenceChange, err error) {
	if err != nil {
		s.do(PushRejected{Topic: p.channel.topic, Reason: Reason(err)})
		p.refuse(s, pushDenied, err)
		return
	}

	s.do(pushed)
	s.do(PushWorked{p.channel})
	change.execute(s, p.channel)
	p.reply(s, p.ok(), nil)
}

// relay publishes a push. The mesh acknowledges it after it has delivered the broadcast to this
// client. A push with a key makes later ones wait, so that none overtakes it if it fails.
func (p *Push) relay(s *step, b channel.Broadcast, m phx.Message, a attempt) {
	c := p.channel
	b.Key = p.scopedKey(s, b, a.key)
	b.Trace = s.who().trace
	if p.keyed {
		b.Key += pushkey.Content(b.Event, b.Payload, b.Binary)
	}
	classify(s, c.ns, &b, "")

	b.Event = strings.Clone(b.Event) // otherwise a history in this process would keep the refs of the message
	if c.ns.Sender == "" {
		b.Payload = bytes.Clone(b.Payload)
	} else {
		var err error
		b.Payload, err = p.withSender(s, m)
		if err != nil {
			p.deny(s, a, pushDenied, err)
			return
		}
	}

	s.do(pushed)
	s.do(Publish{p, b, s.userOf(c), a.key, a.wait})
	s.pending++
	if p.keyed {
		c.ensureWork().push = p
	} else {
		c.relays++
	}
}

// scopedKey returns the key of the push in histories; empty for none.
func (p *Push) scopedKey(s *step, b channel.Broadcast, key string) string {
	if !p.keyed {
		return ""
	}
	push := pushkey.Push{User: s.userOf(p.channel), Topic: b.Topic, Key: key, Event: b.Event, Payload: b.Payload}
	return push.Scoped()
}

// classify sets whether the history stores b, and whether only its latest value counts. ns is nil
// if its topic has no namespace. latestKey is empty unless a handler has named one.
func classify(s *step, ns *namespace.Namespace, b *channel.Broadcast, latestKey string) {
	d := namespace.Retain(*b, namespace.RetentionRequest{
		Namespace: ns, HasHistory: ns != nil && ns.History.Enabled(), LatestKey: latestKey, Sender: s.Connection.Text,
	})
	b.Durable, b.SkipHistory, b.Latest = d.Stored, d.Skipped, d.Latest
}

// withSender returns the payload with the verified sender.
func (p *Push) withSender(s *step, m phx.Message) ([]byte, error) {
	c := p.channel
	if p.lostUser(s) {
		return nil, grant.ErrExpired
	}

	sender := phx.Null
	if _, user := c.trusted(s); user != "" {
		sender = phx.Text(user)
	}
	return s.dialect(c.ns).WithField(m, c.ns.Sender, sender)
}

func (e Published) apply(s *step) {
	p := e.Push
	if e.Err != nil {
		s.do(PushRejected{Topic: p.channel.topic, Reason: Reason(e.Err)})
		p.refuse(s, PushFailed, e.Err)
	} else {
		s.do(PushWorked{p.channel})
		p.reply(s, p.ok(), nil)
	}

	p.finish(s)
	s.advance(p.channel)
}

// finish ends a push that had to wait, so that the next message can follow.
func (p *Push) finish(s *step) {
	s.pending--
	s.pendingBytes -= p.size

	if w := p.channel.work; w != nil && w.push == p {
		w.push = nil
	} else {
		p.channel.relays--
	}
}

func (p *Push) ok() wsframe.Frame { return p.channel.version.OK(p.channel.replyRef(), p.ref, p.topic) }

// deny refuses a push that has no span yet.
func (p *Push) deny(s *step, a attempt, code ResultCode, err error) {
	s.traceRefusal(a, p.channel, code, err)
	s.do(PushRejected{a.topic, a.event, Reason(err), ""})
	p.refuse(s, code, err)
}

func (p *Push) refuse(s *step, code ResultCode, err error) {
	s.do(code)
	p.reply(s, refusalOf(p.channel.version, p.channel.replyRef(), p.ref, p.topic, err), err)
}

// reply sends the result of the push, which reports the failure err unless that is nil.
func (p *Push) reply(s *step, f wsframe.Frame, err error) {
	c := p.channel
	// The channel remembers whether the client will retry this push, so that its successors do not overtake it. A
	// channel without work has no failure to clear, and needs no allocation.
	repeats := err != nil && Temporary(Reason(err))
	setsOrClearsFailure := repeats || c.work != nil
	if p.keyed && setsOrClearsFailure {
		c.ensureWork().keyFailed = repeats
	}

	switch {
	case p.quiet:
	case c.phase != ended && !s.gone():
		s.sendResult(f, err)
	default:
		s.do(unreplied)
		s.sendResult(wsframe.Frame{}, err)
	}
}

// Temporary reports whether a client repeats a push with a key after an error with this reason.
func Temporary(reason string) bool {
	temporary := []error{
		channel.ErrUnavailable, channel.ErrOverloaded, channel.ErrTimeout, grant.ErrExpired, errEarlier, errUnmatched,
	}
	return slices.ContainsFunc(temporary, func(err error) bool { return err.Error() == reason })
}
