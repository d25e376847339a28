package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// phase is how far a channel is in its life. A channel can skip a phase, but never returns to an earlier one.
type phase uint8

const (
	joining    phase = iota // the join is in progress
	joined                  // the client receives broadcasts, and its messages are handled
	warned                  // the same, but the client has been asked to join again; see warning.go
	standingIn              // the join has failed: the client receives by the right of a warned channel, but cannot push
	detached                // it receives only replies, and its waiting messages are still handled
	ended                   // its messages are refused
)

// receives reports whether the client receives the broadcasts of the topic.
func (p phase) receives() bool { return p == joined || p == warned || p == standingIn }

// takesPushes reports whether the channel accepts further pushes.
func (p phase) takesPushes() bool { return p == joined || p == warned }

// awaitsJoin reports whether the channel only lasts until its client joins again.
func (p phase) awaitsJoin() bool { return p == warned || p == standingIn }

// Channel is one join of one topic on one socket. A second join of the topic creates a new Channel.
//
// A channel passes through the values of [phase]. While it is joining, work.join is set. Once it has ended, it stays
// in its [Client] until it is no longer busy and its queue is empty, or until a join takes the queue over.
//
// Only the steps of its client change a channel. Apart from [Channel.Event], its exported methods read only the static
// fields, so any goroutine may call them.
type Channel struct {
	Host any // belongs to the executor of the effects

	// Static after construction.
	topic string
	ref   phx.Term // join_ref of the join, or its ref if that was null

	ns    *namespace.Namespace // only a [Reload] changes it
	extra *extra               // nil if the channel has neither handler, token, presence, cursor nor options

	work   *work // nil while nothing waits
	relays int32 // relayed pushes in flight
	phase  phase
	flags  flags

	// Static after construction.
	version phx.Version
	traits  traits
}

// flags are the switches of a channel that change. They share a byte to keep the channel in its size class.
type flags uint8

const (
	occupying flags = 1 << iota // the edge was told that the channel occupies its topic
	pushOnly                    // it has joined without a subscription
)

// traits are the static switches of a channel.
type traits uint8

const (
	anonymous traits = 1 << iota // the join_ref was null
	private                      // see [Options]
	rejoined                     // the client may hold presence diffs of an earlier channel; see rejoin.go
)

// extra is the state that plain channels do not need. It is separate to keep them small. A channel always has it if
// its rules use claims, which includes all rules with a handler, and never loses it.
type extra struct {
	options Options // static after construction

	token          *rights.Token
	spareToken     string // the token of the join, while the rules use none
	user           string // that the handler returned for the join
	assigns        []byte
	expires        time.Time     // of the handler's decision; zero for never
	entry          *Presence     // in the presence list, if it can change; only the key after an untrack
	replay         *replay       // nil while the channel is not behind its topic
	announceAt     time.Duration // since Settings.Start: when the cursor is due; 0 for never
	checksum       uint32        // of the latest token that the client sent for this channel alone
	leaveReason    uint8         // the LeaveReason, from the phase detached on
	tokenRequested bool          // the client knows that the token has expired
	owesLeave      bool          // the handler expects a Leave
	watching       bool          // the client receives the presence list
}

// Topic returns the topic in the hub and the mesh.
func (c *Channel) Topic() string { return c.topic }

// Name returns the topic as the client knows it.
func (c *Channel) Name() string {
	if c.private() {
		return strings.TrimSuffix(c.topic, channel.PrivateSuffix)
	}
	return c.topic
}

func (c *Channel) private() bool { return c.traits&private != 0 }

// Version returns the serializer of the channel.
func (c *Channel) Version() phx.Version { return c.version }

// Event encodes an event in the response of a handler. Only a step may call it.
func (c *Channel) Event(name string, p Payload) (wsframe.Frame, error) {
	return c.version.Push(phx.Push{
		JoinRef: c.replyRef(), Topic: phx.Text(c.Name()), Event: name, Payload: p.Data, Binary: p.Binary,
	})
}

// Notice encodes an event of the edge for this channel alone. The payload is JSON text, which every serializer can
// encode.
func (c *Channel) Notice(name string, payload []byte) wsframe.Frame {
	f, _ := c.version.Push(phx.Push{JoinRef: c.ref, Topic: phx.Text(c.Name()), Event: name, Payload: payload})
	return f
}

// Cursor encodes the event with the client's position.
func (c *Channel) Cursor(at channel.Position, inRef bool) wsframe.Frame {
	b := channel.Broadcast{Topic: c.Name(), Event: "skein:cursor", Payload: []byte(`{"cursor":"` + at.String() + `"}`)}
	if inRef {
		b.Position = at
	}

	f, _ := c.version.BroadcastAt(b) // never fails for text
	return f
}

func (c *Channel) options() Options {
	if c.extra == nil {
		return Options{}
	}
	return c.extra.options
}

// replyRef returns the join_ref for the results of pushes. After phx_error, the client can join again at any moment,
// and then drops each frame with the old join_ref. It accepts a reply without one, and finds the push by its ref.
func (c *Channel) replyRef() phx.Term {
	if c.phase == warned || c.phase == detached {
		return phx.Null
	}
	return c.ref
}

// joinRef returns the join_ref as the client sent it. Replies and pushes use ref.
func (c *Channel) joinRef() phx.Term {
	if c.traits&anonymous != 0 {
		return phx.Null
	}
	return c.ref
}

func (c *Channel) rules(s *step) rights.Rules { return c.rulesIn(s, c.ns) }

// rulesIn returns the rules that the channel would have in the namespace ns.
func (c *Channel) rulesIn(s *step, ns *namespace.Namespace) rights.Rules {
	return rights.Rules{
		Namespace: ns, Name: c.Name(), Private: c.private(), User: s.who().user, Volatile: s.Volatile,
	}
}

// caller describes the channel for its handler. c.extra must not be nil.
func (c *Channel) caller(s *step) Caller {
	who := s.who()
	token := c.trustedToken(s)
	caller := Caller{
		Connection: s.Connection.ID, Topic: c.Name(), Private: c.extra.options.Private, JoinRef: termText(c.joinRef()),
		User: c.trustedUser(s), Claims: token.Claims(), Assigns: c.extra.assigns,
	}
	if caller.Assigns == nil {
		caller.Assigns = who.assigns
	}
	return caller
}

// encodeEvents encodes the events of a handler for the client.
func (c *Channel) encodeEvents(s *step, events []Event) ([]wsframe.Frame, error) {
	var frames []wsframe.Frame
	for _, event := range events {
		payload, err := event.checked()
		err = cmp.Or(err, channel.ValidateEvent(event.Name))
		if err != nil {
			return nil, fmt.Errorf("push: %w", err)
		}

		f, err := s.dialect(c.ns).Event(c, event.Name, payload)
		if err != nil {
			return nil, fmt.Errorf("push: %w", err)
		}
		frames = append(frames, f)
	}
	return frames, nil
}

func (c *Channel) encodeReply(joinRef, ref, topic phx.Term, r Reply) (wsframe.Frame, error) {
	payload, err := r.checked()
	if err != nil {
		return wsframe.Frame{}, fmt.Errorf("reply: %w", err)
	}

	f, err := c.version.Reply(phx.Reply{
		JoinRef: joinRef, Ref: ref, Topic: topic,
		Status: cmp.Or(r.Status, phx.StatusOK), Response: payload.Data, Binary: r.Binary,
	})
	if err != nil {
		return wsframe.Frame{}, fmt.Errorf("reply: %w", err)
	}
	return f, nil
}

// termText returns a ref for handlers: the text of a string, "" for null, and otherwise
// JSON.
func termText(ref phx.Term) string {
	if s, ok := ref.Text(); ok {
		return s
	}
	if ref == phx.Null {
		return ""
	}
	return string(ref)
}

// Reason returns the text of an error for clients. The error itself may contain
// internal details.
func Reason(err error) string {
	if rule, ok := errors.AsType[rights.Error](err); ok {
		return rule.Error()
	}

	public := []error{
		channel.ErrOverloaded, channel.ErrHistoryBytes, channel.ErrTimeout,
		grant.ErrMissing, grant.ErrInvalid, grant.ErrExpired, grant.ErrTopic,
	}
	for _, e := range public {
		if errors.Is(err, e) {
			return e.Error()
		}
	}
	return channel.ErrUnavailable.Error()
}

// rejectionIn returns the reason in the error reply of a handler.
func rejectionIn(p Payload) error {
	reason, _ := phx.Term(phx.Members(p.json(), "reason")[0]).Text()
	return rights.Error(cmp.Or(reason, "rejected"))
}
