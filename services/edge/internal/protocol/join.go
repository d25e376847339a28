package protocol

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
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

// join is a join in progress. It belongs to its channel, which is busy until [join.finish] removes the join.
//
// Each [stage] waits for the result of one effect, or for a deadline. The result is stored here, and [join.nextStage]
// chooses the next stage. Only a topic without the expected history makes a join go back, to subscribe again.
//
// A kick of the channel, the end of a right and the loss of the topic do not interrupt a stage. The join records them,
// and applies them with its reply. It ends in [join.admit], in [join.sendRejection], or without a reply if it is
// abandoned.
type join struct {
	JoinRequest
	channel    *Channel
	ref, topic phx.Term // of the message
	params     Payload  // empty if the channel has no [extra], because no stage reads them then
	span       Span
	stage      stage
	arrived    time.Duration // since Settings.Start
	kickMark   uint64        // of [Kicks], from the start of the join
	kickUser   string        // whose kicks since that mark have reached the join
	deadline   time.Time     // of the stage; zero for none

	// What the join replaces. Both channels are nil, or neither is.
	replaced       *Channel // Its phx_close follows the reply.
	listed         *Channel // It keeps the user in the presence list: replaced, or the channel for which that stood in.
	followsWarning bool     // replaced has awaited this join of its topic, and gets no phx_close
	sameRules      bool     // replaced had the current namespace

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
	keeps         bool // the subscription stays despite the rejection; see [join.standIn]

	// What has happened in the meantime.
	kicked  *Kick
	revoked error // why the right of the client has ended
	missed  bool  // the channel needs a warning after its reply
	lost    bool  // the hub has lost the topic, or a kick may have been forgotten
}

// subscribe enters the stage at, which is takingOver or subscribing. replaces is nil for the latter.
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

	// The rules come first, so that a client without the right causes no read and no call of the handler.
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

// startVerifying requests the check of the token in the parameters, if the rules use it. It reports whether the join
// now waits for the result.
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
	if c.extra == nil { // its rules are open, use no claims and have no handler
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
		j.reportNeededClaims(s, false)
	}
	if errors.Is(err, rights.ErrLoginWithoutTopics) {
		j.reportNeededClaims(s, false)
		j.reject(s, steps.LoginWithoutTopics, rejection{j.refusal(err), err, JoinUnauthorized})
		return false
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

// updateUser is called when the user may have changed. It applies the kicks that the new user has had meanwhile.
func (j *join) updateUser(s *step, before string) {
	user := s.userOf(j.channel)
	if user != before && j.subscribed {
		s.do(Identify{j.channel, user})
	}

	// A renewal on another channel can have named the user already, without a look at the kicks.
	if user == j.kickUser {
		return
	}
	j.kickUser = user

	kicks, complete := s.Kicks.Since(j.kickMark, user)
	if !complete { // a forgotten kick could let a banned user in, so the client has to join again
		j.lost = true
	}

	for _, k := range kicks {
		switch {
		case s.banned:
		case k.Topic == "":
			k.apply(s)
		default: // the other channels have had the kick, or are newer
			j.kick(s, k)
		}
	}
}

// kick ends the channel after its reply.
func (j *join) kick(s *step, k Kick) {
	endsAnyway := (j.stage == delaying && !j.keeps) || j.kicked != nil
	if endsAnyway || !k.matches(s, j.channel) {
		return
	}

	j.kicked = new(k)
	s.do(Kicked)
	s.do(Banned{Channel: j.channel, Live: j.stage == opening})
}

// disconnect continues a join whose client is gone, without the stages that serve deliveries.
func (j *join) disconnect(s *step) {
	s.do(Unsubscribe{j.channel})
	if j.listed != nil {
		j.listed.unlist(s, j.leaveReason(s, LeftClosed))
	}

	switch j.stage {
	case started, verifying, calling, opening: // the join continues when the result of the stage arrives
	case takingOver, subscribing, readingHead, reading:
		j.nextStage(s)
	case delaying:
		if j.abandoned(s) {
			j.sendRejection(s)
		}
	}
}

// tick ends a join whose stage has passed its deadline: the delay of a rejection, or the wait for the topic's owner.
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

// handleVerified stores the result of [Verify]. An error does not end the join yet, because the rules may need no
// token.
func (j *join) handleVerified(s *step, e Verified) {
	before := s.userOf(j.channel)
	// The claims of the login override those of the token.
	j.channel.extra.token = s.sharedToken(s.who().login.Over(e.Grant), j.channel.extra.checksum)
	j.tokenErr = e.Err
	if errors.Is(e.Err, grant.ErrUnchecked) && j.channel.rules(s).Open() { // a reload can add the first keys
		j.channel.keepUnusedToken(s, s.dialect(j.channel.ns).JoinToken(j.params.json()))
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

	// A handler that has accepted the join gets a Leave, even if the edge still rejects it.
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
		j.postpone(s, queue.RetryAfter(e.Err))
	case e.Err != nil:
		j.refuse(s, JoinRefused, e.Err)
	default:
		j.refuseForHandler(s)
	}

	s.advance(c)
}

// handlePage continues a join in the stage readingHead or reading.
func (j *join) handlePage(s *step, e Page) {
	switch {
	case errors.Is(e.Err, channel.ErrNoHistory) && j.page == nil:
		// Edges and routers reload at different times, so the owner may have no history. The join goes on without a
		// cursor.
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
