package protocol

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// startJoin handles a phx_join whose turn has come. old is the current channel of the topic, or nil. The result is the
// channel of the topic afterwards, which is still old if the join is rejected before its first stage.
func startJoin(s *step, old *Channel, waited message) *Channel {
	if s.closed && len(old.waiting()) == 0 {
		return old // nobody needs the channel
	}

	m := waited.Message
	name, _ := m.Topic.Text()
	a := attempt{name: JoinSpan, topic: name, wait: s.waitOf(waited)}
	if waited.shed {
		s.traceRefusal(a, nil, JoinFailed, channel.ErrOverloaded)
		s.do(JoinFailed)
		s.do(JoinUnserved{name, s.User(), Reason(errShed())})
		s.sendResult(refusalOf(s.version, m.JoinRef, m.Ref, m.Topic, errShed()), errShed())
		old.yieldToShedJoin(s)
		return old
	}

	ns := s.Namespaces.Of(name)
	params := Payload{m.Payload, m.Binary}
	r, code, err := readJoin(s, old, ns, name, params)
	if err != nil {
		s.traceRefusal(a, nil, code, err)
		s.do(Rejected{name, s.User(), err.Error(), ""})
		if errors.Is(err, errUnmatched) {
			s.refuseUnmatched(waited, code)
		} else {
			s.do(code)
			s.sendResult(s.version.Refusal(m.JoinRef, m.Ref, m.Topic, err.Error()), err)
		}
		return old
	}

	s.changeReach()
	c := newChannel(s, ns, r, m)
	j := &join{JoinRequest: r, channel: c, ref: m.Ref, topic: m.Topic, arrived: waited.arrived}
	j.kickMark, j.kickUser = s.Kicks.Mark(), s.userOf(c)
	c.work = &j.work
	c.work.join = j
	if c.extra != nil {
		// The payload of a frame is valid only during this step, but later stages need it.
		j.params = Payload{bytes.Clone(m.Payload), m.Binary}
		s.pendingBytes += int32(len(m.Payload)) //nolint:gosec // of one frame
	}

	j.span.Facts.Since = r.Resume.Since
	a.topic = c.topic
	s.beginSpan(&j.span, a)

	if old == nil {
		s.channels = append(s.channels, c)
	} else {
		j.replace(s, old)
	}

	// A join that takes over a subscription waits for [Subscribed] first.
	if j.stage == started {
		j.nextStage(s)
	}
	return c
}

// yieldToShedJoin ends a channel whose client has joined again, although the edge has had no room for that join. The
// client has given the channel up, and could not leave it. Only a warned channel waits for the next join. c may be nil.
func (c *Channel) yieldToShedJoin(s *step) {
	if c == nil || !c.phase.receives() {
		return
	}
	if c.phase.awaitsJoin() {
		c.work.rejoinBy = s.wakeAfter(retryTime)
		return
	}

	// Unlike end, this keeps the queue, which belongs to the refused join.
	c.detach(s, LeftReplaced, c.closeFrame(""))
	c.phase = ended
	c.leaveHandler(s)
}

// readJoin checks the topic and the limit of channels, and lets the dialect read the join. The result code applies only
// with an error.
func readJoin(
	s *step, old *Channel, ns *namespace.Namespace, name string, params Payload,
) (JoinRequest, ResultCode, error) {
	others := 0
	for _, c := range s.channels {
		if c != old && c.phase != ended {
			others++
		}
	}

	switch {
	case len(name) > channel.MaxTopicLen:
		tooLong := rights.Error(fmt.Sprintf("topic is longer than the limit of %d bytes", channel.MaxTopicLen))
		return JoinRequest{}, JoinUnmatched, tooLong
	case ns == nil || channel.ValidateTopic(name) != nil: // "" if it is no string
		return JoinRequest{}, JoinUnmatched, errUnmatched
	case others >= s.Limits.Channels:
		return JoinRequest{}, TooManyChannels, rights.Error("too many channels joined")
	}

	r, err := s.dialect(ns).Join(ns, name, params, hub.Format{Version: s.version, Deflate: s.deflate})
	return r, JoinRefused, err
}

func newChannel(s *step, ns *namespace.Namespace, r JoinRequest, m phx.Message) *Channel {
	c := &Channel{header: header{topic: s.sharedTopic, ref: m.JoinRef, version: r.Format.Version}, ns: ns}
	if c.topic != r.Topic {
		c.topic = strings.Clone(r.Topic)
	}

	if m.JoinRef == phx.Null {
		c.ref = m.Ref
		c.traits = anonymous
	}
	if r.Options.Private {
		c.traits |= private
	}
	recent := s.pruneDepartures()
	if recent.include(c.topic) {
		c.traits |= rejoined
	}
	c.ref = phx.Term(strings.Clone(string(c.ref))) // copied, to release the memory of the message

	usesClaims := c.rules(s).UsesClaims()
	needsExtra := r.Options != (Options{}) || usesClaims || ns.Presence.Enabled() || r.Resume.needed()
	if needsExtra {
		c.extra = &extra{options: r.Options}
	}

	// A JSON Web Token begins with eyJ. Searching for that avoids parsing the parameters of every plain join.
	mayHaveUnusedToken := !usesClaims && !m.Binary && bytes.Contains(m.Payload, []byte(`"eyJ`))
	if mayHaveUnusedToken {
		c.keepUnusedToken(s, s.dialect(ns).JoinToken(m.Payload))
	}
	return c
}

// replace gives the place and the queue of old to the new channel. The user stays in the presence
// list until the new channel is there.
func (j *join) replace(s *step, old *Channel) {
	s.channels[slices.Index(s.channels, old)] = j.channel
	j.channel.work.queue = old.waiting()
	sameTopic := old.topic == j.channel.topic // otherwise one is private, and the other public
	if !old.phase.receives() {
		old.work = nil
		old.end(s, old.access().leaveReason)
		old.leaveHandler(s)
		return
	}
	if !sameTopic {
		old.unlist(s, LeftReplaced)
	}

	j.replaced, j.listed = old, old
	if old.phase == standingIn { // it has no entry of its own
		j.listed, old.work.listed = old.work.listed, nil
		old.unlist(s, LeftReplaced)
	}
	if sameTopic {
		j.followsWarning = old.phase.awaitsJoin()
		j.sameRules = old.ns == j.channel.ns
		j.subscribe(s, takingOver, old)
	}

	// Setting the phase here makes end skip detach, which would remove the user from the presence list.
	old.work = nil
	old.phase = detached
	s.do(Unsubscribe{old})
	old.end(s, LeftReplaced)
}
