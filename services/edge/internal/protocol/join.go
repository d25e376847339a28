package protocol

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unique"

	"github.com/skein-mesh/skein/internal/congestion"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/hub"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// stage is what a join waits for. A join passes the stages in this order, and skips those that it
// does not need.
//
// The edge subscribes and reads the head of the history before it calls the handler, so that the
// client misses nothing that was published after a snapshot in the handler's reply.
type stage uint8

const (
	started     stage = iota
	takingOver        // the subscription of the channel that it replaces
	verifying         // the token in the parameters
	subscribing       // the edge receives the broadcasts of the topic, and buffers them
	readingHead       // the position of the topic before the handler reads its data
	calling           // the handler decides
	reading           // the broadcasts that the client missed
	opening           // the client receives the reply, missed and buffered broadcasts, then live ones
	delaying          // the error of a rejected join, so that clients that retry immediately cause less load
)

// maxKicks limits the kicks that a join remembers until it knows its user.
const maxKicks = 1024

// join is a join without a reply.
type join struct {
	JoinRequest
	channel    *Channel
	ref, topic phx.Term // of the message
	params     Payload  // kept for channels with extra only
	replaced   *Channel // The join replaces this channel, whose phx_close follows the reply.
	span       Span
	stage      stage
	arrived    time.Duration // since Settings.Start
	deadline   time.Time     // of the stage; zero for none

	// These are embedded to save allocations; see [Effect].
	work         work
	subscription Subscribe
	live         GoLive

	// Results of the stages.
	subscribed    bool
	pushOnly      bool  // the client must receive nothing of the topic
	tokenErr      error // why the token in the parameters was not verified
	head          channel.Position
	response      JoinResponse
	page          *hub.Page
	readsLatest   bool // the history does not reach back to the cursor
	awaitsHistory bool // the client would resume, but the owner of the topic has no history
	entry         *Presence
	rejection     *rejection

	// What has happened in the meantime.
	kicked        *Kick
	deferredKicks []unique.Handle[Kick] // These wait until the user is known. They are interned, because all joins get the same.
	revoked       error                 // why the right of the client has ended
	lost          bool
}

// startJoin returns the channel of the topic afterwards. old is the current one, or nil.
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
		return old
	}
	ns := s.Namespaces.Of(name)
	params := Payload{m.Payload, m.Binary}
	r, outcome, err := readJoin(s, old, ns, name, params)
	if err != nil {
		s.traceRefusal(a, nil, outcome, err)
		s.do(Rejected{name, s.User(), err.Error(), ""})
		if errors.Is(err, errUnmatched) {
			s.refuseUnmatched(waited, outcome)
		} else {
			s.do(outcome)
			s.sendResult(s.version.Refusal(m.JoinRef, m.Ref, m.Topic, err.Error()), err)
		}
		return old
	}
	c := newChannel(s, ns, r, m)
	j := &join{JoinRequest: r, channel: c, ref: m.Ref, topic: m.Topic, arrived: waited.arrived}
	c.work = &j.work
	c.work.join = j
	if c.extra != nil {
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
	if j.stage == started {
		j.nextStage(s)
	}
	return c
}

func readJoin(
	s *step, old *Channel, ns *namespace.Namespace, name string, params Payload,
) (JoinRequest, Outcome, error) {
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
	c := &Channel{topic: s.sharedTopic, ref: m.JoinRef, ns: ns, version: r.Format.Version}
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
	mayHaveUnusedToken := !usesClaims && !m.Binary && bytes.Contains(m.Payload, []byte(`"eyJ`))
	if mayHaveUnusedToken {
		c.keepSpare(s, s.dialect(ns).JoinToken(m.Payload))
	}
	return c
}

// replace gives the place and the queue of old to the new channel. The user stays in the presence
// list until the new channel is there.
func (j *join) replace(s *step, old *Channel) {
	s.channels[slices.Index(s.channels, old)] = j.channel
	j.channel.work.queue = old.waiting()
	old.work = nil
	if old.phase != joined {
		old.end(s, old.leaveReason())
		old.leaveHandler(s)
		return
	}
	j.replaced = old
	old.phase = detached
	if old.topic == j.channel.topic {
		j.subscribe(s, takingOver, old)
	} else { // one is private, the other public
		old.unlist(s, LeftReplaced)
	}
	s.do(Unsubscribe{old})
	old.end(s, LeftReplaced)
}

func (j *join) subscribe(s *step, at stage, replaces *Channel) {
	j.stage = at
	j.subscribed = true
	j.subscription = Subscribe{
		Channel:       j.channel,
		Replaces:      replaces,
		Format:        j.Format,
		Resumes:       j.Resume.resumes(),
		AwaitsHistory: j.awaitsHistory,
		Latest:        len(j.channel.ns.LatestEvents) > 0,
		PushOnly:      j.pushOnly,
		User:          s.userOf(j.channel),
		Earlier:       j.Resume.Earlier,
	}
	s.do(&j.subscription)
	if j.OwnerWait > 0 {
		j.deadline = s.wakeAfter(j.OwnerWait)
	}
}

// nextStage begins the next stage that the join needs.
func (j *join) nextStage(s *step) {
	c := j.channel
	j.deadline = time.Time{}
	if j.stage < verifying && !j.abandoned(s) {
		waits := j.startVerifying(s)
		if waits {
			return
		}
	}
	if j.stage <= verifying && !j.abandoned(s) {
		allowed := j.authorize(s)
		if !allowed {
			return
		}
	}
	byHandler := c.ns.Join == namespace.JoinHandler
	reads := j.Resume.needed() && !s.closed
	headSuffices := byHandler && !j.Resume.wantsPast()
	switch {
	case j.abandoned(s):
		j.finish(s, dropped, errClosed)
		c.end(s, j.leaveReason(s, LeftClosed))
	case !j.subscribed && !s.closed:
		j.subscribe(s, subscribing, nil)
	case j.stage < readingHead && byHandler && reads:
		j.stage = readingHead
		s.do(Read{Channel: c, Span: &j.span})
	case j.stage < calling && byHandler && j.givenUp(s):
		timeout := rejection{j.refusal(channel.ErrTimeout), channel.ErrTimeout, JoinRefused}
		j.rejectAfter(s, "the client has stopped waiting", timeout, 0)
	case j.stage < calling && byHandler:
		j.stage = calling
		s.do(CallJoin{c, c.ns, c.caller(s), j.params, &j.span})
	case j.stage < reading && reads && !headSuffices:
		j.stage = reading
		s.do(j.Resume.read(c, &j.span))
	default:
		j.accept(s)
	}
}

// errClosed is the error in the span of a join or push whose socket closed.
var errClosed = errors.New("socket closed")

// abandoned reports whether the client is gone, and no message needs the channel.
func (j *join) abandoned(s *step) bool { return s.gone() && len(j.channel.waiting()) == 0 }

func (j *join) leaveReason(s *step, otherwise LeaveReason) LeaveReason {
	if s.banned {
		return LeftKicked
	}
	return otherwise
}

// startVerifying reports whether the join has a token to wait for.
func (j *join) startVerifying(s *step) bool {
	c := j.channel
	if c.extra == nil {
		return false
	}
	token := s.dialect(c.ns).JoinToken(j.params.json())
	c.extra.checksum = checksum(token)
	if token == "" || !s.Tokens || !c.rules(s).UsesClaims() {
		return false
	}
	j.stage = verifying
	s.do(Verify{c, token})
	return true
}

// authorize applies the rules of the namespace, and reports whether the join continues.
func (j *join) authorize(s *step) bool {
	c := j.channel
	j.stage = verifying
	if c.extra == nil {
		return true
	}
	if c.extra.token == nil {
		c.extra.token = s.who().token
	}
	err := cmp.Or(s.checkToken(c.extra.token), c.rules(s).MayJoin(c.extra.token, j.tokenErr, s.Now))
	if err == nil && c.ns.Join != namespace.JoinHandler { // a handler can still name the user
		err = c.checkUser(s)
	}
	if errors.Is(err, rights.ErrNotOwnTopic) {
		c.reportNeededClaims(s, false)
	}
	if err != nil {
		j.refuse(s, JoinUnauthorized, err)
		return false
	}
	j.pushOnly = c.rules(s).PushOnly(c.extra.token)
	if j.pushOnly {
		j.Resume = Resume{}
		s.do(Unsubscribe{c}) // it may have taken over the subscription of a channel that could read
	}
	return true
}

// updateUser is called when the user may have changed. It applies the kicks that waited for that.
func (j *join) updateUser(s *step, before string) {
	user := s.userOf(j.channel)
	if user == before {
		return
	}
	if j.subscribed {
		s.do(Identify{j.channel, user})
	}
	for _, kept := range j.deferredKicks {
		switch k := kept.Value(); {
		case k.User != user:
		case k.Topic == "":
			k.apply(s)
		default: // the other channels have had the kick, or are newer
			j.kick(s, k)
		}
	}
}

// kick ends the channel after its reply. A kick for another user is kept while a token or the
// handler can still name that user.
func (j *join) kick(s *step, k Kick) {
	endsAnyway := j.stage == delaying || j.kicked != nil
	userIsFinal := j.channel.extra == nil || j.stage > calling
	switch {
	case endsAnyway || !k.covers(j.channel):
	case k.matches(s, j.channel):
		j.kicked = new(k)
		s.do(Kicked)
		s.do(Banned{Channel: j.channel, Live: j.stage == opening})
	case userIsFinal:
	case len(j.deferredKicks) < maxKicks:
		j.deferredKicks = append(j.deferredKicks, unique.Make(k))
	default:
		j.lost = true
	}
}

// disconnect continues a join whose client is gone, without the stages that serve deliveries.
func (j *join) disconnect(s *step) {
	s.do(Unsubscribe{j.channel})
	if j.replaced != nil {
		j.replaced.unlist(s, j.leaveReason(s, LeftClosed))
	}
	switch j.stage {
	case started, verifying, calling, opening: // their results matter
	case takingOver, subscribing, readingHead, reading:
		j.nextStage(s)
	case delaying:
		if j.abandoned(s) {
			j.sendRejection(s)
		}
	}
}

func (j *join) tick(s *step) {
	if !s.reachedOrWake(j.deadline) {
		return
	}
	if j.stage == delaying {
		j.sendRejection(s)
	} else {
		j.fail(s, channel.ErrUnavailable)
	}
}

// joinInStage returns the join of a channel if it is in one of the stages, or else nil.
func joinInStage(c *Channel, stages ...stage) *join {
	if j := c.pendingJoin(); j != nil && slices.Contains(stages, j.stage) {
		return j
	}
	return nil
}

func (e Subscribed) apply(s *step) {
	switch j := joinInStage(e.Channel, takingOver, subscribing); {
	case j == nil:
		return
	case e.Err != nil:
		j.fail(s, e.Err)
	default:
		j.nextStage(s)
	}
	s.advance(e.Channel)
}

func (j *join) handleVerified(s *step, e Verified) {
	before := s.userOf(j.channel)
	j.channel.extra.token = j.channel.sharedToken(s, s.who().login.Over(e.Grant))
	j.tokenErr = e.Err
	if errors.Is(e.Err, grant.ErrUnchecked) && j.channel.rules(s).Open() { // a reload can add the first keys
		j.channel.keepSpare(s, s.dialect(j.channel.ns).JoinToken(j.params.json()))
	}
	j.updateUser(s, before)
	j.nextStage(s)
}

func (e JoinReplied) apply(s *step) {
	c := e.Channel
	j := c.pendingJoin()
	r := e.Response
	before := s.userOf(c)
	j.response = r
	c.extra.user = r.User
	c.extra.assigns = r.Assigns
	accepted := e.Err == nil && !r.Refused
	c.extra.owesLeave = accepted
	wrongUser := c.checkUser(s)
	switch {
	case accepted && wrongUser != nil && !j.abandoned(s):
		j.refuse(s, JoinUnauthorized, wrongUser)
	case accepted:
		j.updateUser(s, before)
		j.nextStage(s)
	case j.abandoned(s):
		j.nextStage(s)
	case errors.Is(e.Err, limits.ErrHandler):
		j.reject(s, limits.ErrHandler.Error(), rejection{j.refusal(errJoinCrashed), errJoinCrashed, JoinRefused})
	case errors.Is(e.Err, channel.ErrCrashed):
		j.refuse(s, JoinRefused, errJoinCrashed)
	case errors.Is(e.Err, channel.ErrOverloaded):
		j.postpone(s, congestion.RetryAfter(e.Err))
	case e.Err != nil:
		j.refuse(s, JoinRefused, e.Err)
	default:
		j.refuseForHandler(s)
	}
	s.advance(c)
}

func (j *join) handlePage(s *step, e Page) {
	switch {
	case errors.Is(e.Err, channel.ErrNoHistory) && j.page == nil: // the router reloads earlier or later, so the join has no cursor
		j.awaitsHistory = j.Resume.resumes()
		j.Resume = Resume{}
		j.Format.Cursor = false
		s.do(Unsubscribe{j.channel})
		j.subscribe(s, subscribing, nil)
	case e.Err != nil:
		j.fail(s, e.Err)
	case j.stage == readingHead:
		j.head = e.Page.Last
		j.page = e.Page
		j.nextStage(s)
	case j.head.Epoch != 0 && j.head.Epoch != e.Page.Last.Epoch:
		j.fail(s, channel.ErrUnavailable) // the broadcasts since the snapshot are lost
	case j.fallsBackToLatest(e.Page):
		j.readsLatest = true
		s.do(Read{Channel: j.channel, Latest: j.Resume.Latest, Span: &j.span})
	default:
		j.page = e.Page
		j.nextStage(s)
	}
}

// fallsBackToLatest reports whether the join needs a second read. That is so if the page does not reach back to the
// client's cursor, and the client has asked for the latest broadcasts in that case.
func (j *join) fallsBackToLatest(page *hub.Page) bool {
	hasFallback := j.Resume.Since != (channel.Position{}) && j.Resume.Latest > 0
	return hasFallback && !page.Recovers(j.Resume.Since) && !j.readsLatest
}
