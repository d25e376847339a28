package protocol

import (
	"errors"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// A client without a cursor learns of a gap only from phx_error, after which it joins again and refetches its state.
// Stock clients still pass broadcasts to the app until then. So the channel is only warned:
//
//  1. It stays joined until its pushes have their replies, because some clients fail all open pushes at phx_error. A
//     client that pushes without a pause gets the timeout of its namespace for that.
//  2. It receives phx_error, and is warned. Its further replies have no join_ref; see [Channel.replyRef].
//  3. The client's next join takes the subscription over, so that no further broadcast is missed.
//  4. If the edge cannot serve that join now, the new channel stands in for the old one until the next join.
//  5. Without a join, the channel ends like one whose topic is lost.
//
// Everything that ends other channels also ends these, at once.

const (
	// warningTime is how long a channel waits for the next join. Stock clients send it after a second.
	warningTime = 5 * time.Second
	// retryTime replaces it after a join has failed. The pauses of stock clients then grow to 10 s.
	retryTime = 15 * time.Second
	// recheckTime extends both while the join may have been sent already.
	recheckTime = time.Second
)

// apply also warns a channel that is still joining, because its handler may have read a snapshot before the gap.
func (e Missed) apply(s *step) {
	if j := e.Channel.pendingJoin(); j != nil {
		j.missed = true
		return
	}

	e.Channel.noteGap(s)
	s.advance(e.Channel)
}

// noteGap makes a warning due, unless the client is about to join again anyway. [step.advance] sends it as soon as the
// channel has no push, and [Channel.checkWarning] at the deadline. A further gap does not postpone that.
func (c *Channel) noteGap(s *step) {
	if c.phase == joined && !c.owesWarning() {
		c.ensureWork().warnBy = s.wakeAfter(c.ns.Timeout)
	}
}

func (c *Channel) owesWarning() bool {
	return c.phase == joined && c.work != nil && !c.work.warnBy.IsZero()
}

// warn asks the client of a joined channel to join again.
func (c *Channel) warn(s *step) {
	if s.CloseOnError && s.version != phx.Stream { // the client would not join again on this socket
		c.lose(s)
		return
	}

	reason := channel.ErrUnavailable.Error()
	c.reportEnding(s, LeftLost, reason)
	s.do(channelLost)

	if s.version == phx.Stream {
		reason = rights.ReasonGap
	}
	s.send(c.errorFrame(reason))
	c.phase = warned
	c.work.rejoinBy = s.wakeAfter(warningTime)
}

// checkWarning sends a warning that has waited long enough, and ends a channel whose client has not joined again.
func (c *Channel) checkWarning(s *step) {
	if c.owesWarning() && s.reachedOrWake(c.work.warnBy) {
		c.warn(s)
	}
	if !c.phase.awaitsJoin() || !s.reachedOrWake(c.work.rejoinBy) {
		return
	}

	// The join can wait behind pushes or in a paused socket. After a late tick, the edge has yet to read the socket.
	tickIsLate := s.Now.Sub(c.work.rejoinBy) > recheckTime
	if c.work.joinWaits() || s.paused() || tickIsLate {
		c.work.rejoinBy = s.wakeAfter(recheckTime)
		return
	}
	c.lose(s)
}

// keepTracked continues the entry that the client has tracked in the warned channel. Otherwise its user would be
// missing from the list until the client tracks itself again.
func (j *join) keepTracked(s *step) {
	c := j.channel
	old := j.listed
	tracksItself := j.followsWarning && j.entry == nil && c.options().Key != ""
	if !tracksItself || old.extra == nil || !old.extra.listed() {
		return
	}

	sameRights := s.userOf(old) == s.userOf(c) && c.rules(s).MayPush(c.access().token) == nil
	if !old.extra.entry.ByClient || !sameRights {
		return
	}

	change, err := changeForTrack(s, c, PushRequest{Kind: Tracks, Meta: old.extra.entry.Meta})
	if err == nil {
		change.track.Key = old.extra.entry.Key
		change.execute(s, c)
	}
}

// concernsWarned reports whether a kick names the user of the warned channel that the join replaces. A handler may
// not have named that user again yet.
func (j *join) concernsWarned(s *step, k Kick) bool {
	return j != nil && j.followsWarning && k.User == s.userOf(j.replaced)
}

// mayStandIn reports whether the join keeps the subscription of a warned channel although it fails with r.
func (j *join) mayStandIn(s *step, r rejection) bool {
	c, old := j.channel, j.replaced
	if !j.followsWarning {
		return false
	}

	// These errors mean that nobody has decided. A handler that rejects the join has, whatever reason it names.
	temporary := errors.Is(r.err, channel.ErrUnavailable) ||
		errors.Is(r.err, channel.ErrOverloaded) ||
		errors.Is(r.err, channel.ErrTimeout)
	subscribed := j.stage != takingOver && j.stage != subscribing && !j.pushOnly && !j.Resume.resumes()
	if !temporary || !subscribed || r.code == JoinUnauthorized {
		return false
	}

	// The old decision must still hold, and the join's token must do as a renewal of the old one.
	tokenFits := old.access().token.Equal(c.access().token) || c.rules(s).MayStay(old.access().token, c.access().token) == nil
	return tokenFits && j.sameRules
}

// standIn lets the channel of a failed join continue with the rights of the warned one. It reports whether it does,
// which it does not if something has ended these rights in the meantime.
func (j *join) standIn(s *step) bool {
	c, old := j.channel, j.replaced
	undisturbed := j.kicked == nil && j.revoked == nil && !j.lost && !s.gone()
	if !undisturbed {
		return false
	}

	if old.extra != nil {
		c.ensureExtra() // it may have to finish the replay of the old channel
		c.extra.user = old.extra.user
		c.extra.expires = old.extra.expires
	}
	if c.access().checkExpiry(s, c.rules(s)) != nil {
		return false
	}

	if c.extra != nil {
		c.extra.replay = nil
	}
	if c.access().owesLeave { // the handler has accepted this join, and the next one calls it again
		c.extra.owesLeave = false
		s.do(Leave{c, c.ns, c.caller(s), LeftLost})
	}

	listed := j.listed
	j.listed = nil // so that finish leaves the presence list alone
	j.finish(s, j.rejection.code, j.rejection.err)

	c.phase = standingIn
	w := c.ensureWork()
	w.rejoinBy, w.listed = s.wakeAfter(retryTime), listed
	s.do(Identify{c, s.userOf(c)})
	s.do(Release{c})

	// Until it has a list for its latest join, phoenix.js only collects the diffs, even across a reconnect.
	if listed.watchesList() {
		c.flags |= watching
		s.do(Watch{c, nil, c.ns.Presence.MaxListed})
	}
	return true
}
