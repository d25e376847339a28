package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// Channel is one join of one topic on one socket. A second join of the topic creates a new Channel. Only the steps of
// its client change it. Its own methods are the transitions that concern several of its parts, such as the endings.
//
// A channel passes through the values of [phase]. While it is joining, work.join is set. Once it has ended, it stays
// in its [Client] until it is no longer busy and its queue is empty, or until a join takes the queue over.
type Channel struct {
	Host any // belongs to the executor of the effects

	header
	ns    *namespace.Namespace // only a [Reload] changes it
	extra *extra               // nil if the channel has neither handler, token, presence, cursor nor options
	work  *work                // nil while nothing waits
}

// extra is the state that plain channels do not need. It is separate to keep them small. A channel always has it if
// its rules use claims, which includes all rules with a handler, and never loses it.
type extra struct {
	options Options // static after construction

	access
	listing
	replay     *replay       // nil while the channel is not behind its topic
	announceAt time.Duration // since Settings.Start: when the cursor is due; 0 for never
}

func (c *Channel) ensureExtra() *extra {
	if c.extra == nil {
		c.extra = new(extra)
	}
	return c.extra
}

// access returns the access of a channel, which may be nil. It is zero if the channel has no [extra], so nothing may be
// written through the result.
func (c *Channel) access() *access {
	if c == nil || c.extra == nil {
		return &noAccess
	}
	return &c.extra.access
}

var noAccess access //nolint:gochecknoglobals // never changes

func (c *Channel) options() Options {
	if c.extra == nil {
		return Options{}
	}
	return c.extra.options
}

func (c *Channel) rules(s *step) rights.Rules {
	return rights.Rules{
		Namespace: c.ns, Name: c.Name(), Private: c.private(), User: s.who().user, Volatile: s.Volatile,
	}
}

// caller describes the channel for its handler. c.extra must not be nil.
func (c *Channel) caller(s *step) Caller {
	who := s.who()
	token, user := c.trusted(s)
	caller := Caller{
		Connection: s.Connection.ID, Topic: c.Name(), Private: c.extra.options.Private, JoinRef: termText(c.joinRef()),
		User: user, Claims: token.Claims(), Assigns: c.extra.assigns,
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
