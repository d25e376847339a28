package protocol

import (
	"bytes"
	"errors"
	"strconv"
	"time"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/gate"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

const (
	// maxSocketReplays limits the bytes that the replays of one socket buffer. Once it is reached, further channels
	// buffer nothing, and read the history when memory is free again.
	maxSocketReplays = 8 << 20
	// replayTimeout ends a channel whose client reads nothing of its replays, to free the memory.
	replayTimeout = 30 * time.Second
	// A replay checks a full send queue again after a time between these two. A signal from the
	// writer would cost every socket memory.
	minReplayWait, maxReplayWait = 2 * time.Millisecond, 200 * time.Millisecond
	// cursorInterval is the maximum delay of the cursor with [gate.CursorInRef].
	cursorInterval = 100 * time.Millisecond
)

// resumes reports whether the client wants cursors, even if it has none yet.
func (r *Resume) resumes() bool { return r.Form != gate.NoCursor }

// needed reports whether the join has to read the history.
func (r *Resume) needed() bool { return r.resumes() || r.Latest > 0 }

// wantsPast reports whether the join needs more than the latest position.
func (r *Resume) wantsPast() bool { return r.Since != (channel.Position{}) || r.Latest > 0 }

func (r *Resume) read(c *Channel, join *Span) Read {
	if r.Since == (channel.Position{}) {
		return Read{Channel: c, Latest: r.Latest, Span: join}
	}
	return Read{Channel: c, After: r.Since, Span: join}
}

// recovered reports whether the history has every broadcast after the client's cursor. The join must have a page.
func (j *join) recovered() bool { return !j.readsLatest && j.page.Recovers(j.Resume.Since) }

// startReplay decides where the channel begins: at the client's cursor if the history reaches back to it, and
// otherwise at the present, or before the latest broadcasts that the client has requested.
func (j *join) startReplay(s *step) GoLive {
	page := j.page
	start := j.Resume.Since
	present := page.Last // later broadcasts are live ones
	if j.head.Epoch != 0 {
		present = j.head
	}

	if !j.recovered() || start == (channel.Position{}) {
		start = page.Last
		if j.Resume.Latest > 0 && len(page.Broadcasts) > 0 {
			available := page.Last.Offset - page.Broadcasts[0].Position.Offset + 1
			start.Offset -= min(uint64(j.Resume.Latest), available)
		}
		// A later start would skip what was published while the handler built its snapshot.
		start.Offset = min(start.Offset, present.Offset)
	}

	r := &replay{last: start, progressAt: s.Now}
	if j.Resume.Marked {
		r.replayedUntil, r.replayedFrom = present.Offset, j.Resume.From
	}
	j.channel.extra.replay = r
	return GoLive{CatchUp: r.catchUp(s, j.channel, page), Form: j.Resume.Form, Start: start}
}

// reportResume tells operators what a client with a cursor has received in its reply.
func (j *join) reportResume(s *step) {
	if !j.Resume.needed() {
		return
	}

	if j.Resume.Since != (channel.Position{}) {
		j.span.Facts.Recovered = j.recovered()
		s.do(Resumed{j.span.Facts.Recovered})
		if !j.recovered() && tooShort(j.page, j.Resume.Since) {
			s.do(Limited{Limit: steps.ShortHistory, Topic: j.channel.Topic()})
		}
	}
	s.traceReplay(j.channel, j.page, j.live.Start, &j.span)
}

// tooShort reports whether the limits of a history are the reason why a page does not continue a cursor. Higher ones
// would not help if the history is a new one, or if a missed message was erased.
func tooShort(page *hub.Page, since channel.Position) bool {
	return page.Last.Epoch == since.Epoch && page.Erased <= since.Offset
}

var errNoObject = errors.New("the reply to a join with _skein must be a JSON object")

// withCursor adds the position before the first broadcast to the response to the join.
func (j *join) withCursor(s *step, response Payload, start channel.Position) (Payload, error) {
	object, ok := rights.AsObject(response.Data)
	if response.Binary || !ok {
		return response, errNoObject
	}

	// The handler's bytes stay as they are. The new member needs a comma only if the object has another one.
	data := bytes.Clone(object[:bytes.LastIndexByte(object, '}')])
	for range phx.Each(object) {
		data = append(data, ',')
		break
	}

	data = append(data, `"_skein":{"cursor":"`+start.String()+`","recovered":`+strconv.FormatBool(j.recovered())...)
	if j.Resume.Since != (channel.Position{}) && !j.recovered() {
		if delay := s.refetchDelay(); delay != "" {
			data = append(data, ","+delay...)
		}
	}
	if j.Resume.Form == gate.CursorVerified {
		data = append(data, `,"connection":`+phx.Text(s.connectionID())...)
	}
	return Payload{Data: append(data, "}}"...)}, nil
}

// withRefetchDelay adds the delay of the client's refetch, if any, to the response to a join without a history.
func (s *step) withRefetchDelay(response Payload) Payload {
	delay := s.refetchDelay()
	if delay == "" || response.Binary {
		return response
	}

	object, ok := rights.AsObject(response.Data)
	if !ok {
		return response
	}
	return Payload{Data: phx.WithMember(object, "_skein", []byte("{"+delay+"}"))}
}

// refetchDelay reserves a time for the client's refetch, so that clients do not all refetch their state together. It
// returns the JSON member of _skein with the delay, or "" if the client need not wait.
func (s *step) refetchDelay() string {
	if s.RefetchDelay == nil {
		return ""
	}

	wait := s.RefetchDelay(s.Now)
	if wait <= 0 {
		return ""
	}
	return `"refetch_after_ms":` + strconv.FormatInt(wait.Milliseconds(), 10)
}

// replay is the state of a channel that is behind its topic. The gate has the broadcasts, and the replay decides when
// the gate continues. It waits for one of three things:
//
//   - a page of the history, while reading is set. At most one read is in flight.
//   - the client or free memory, until retryAt.
//   - otherwise, the gate's report of how far it got.
//
// The channel drops its replay when it is live or detached. If the history cannot supply a missing broadcast, the
// channel is lost, so that its client never skips one silently.
type replay struct {
	// With [Resume.Marked], the frames up to the offset replayedUntil say that they are replayed. The client does not
	// receive those among them that were published before the time replayedFrom.
	replayedUntil, replayedFrom uint64

	last       channel.Position // of the client
	head       uint64           // highest offset that was known when the read began
	reading    bool
	bytes      int       // This much is buffered in the gate, or reserved for the read in flight.
	progressAt time.Time // when the client last took a replayed broadcast of any channel
	retryAt    time.Time // zero while the replay waits for a result
}

// lacksMemory reports whether the other replays of the socket need its memory.
func (r *replay) lacksMemory(s *step) bool {
	total := 0
	for _, c := range s.channels {
		if c.extra != nil && c.extra.replay != nil && c.extra.replay != r {
			total += c.extra.replay.bytes
		}
	}
	return total >= maxSocketReplays
}

// catchUp returns the effect for a page, which may be nil. Its Marked has one frame for each broadcast up to
// replayedUntil, which is zero if the client must not receive that broadcast.
func (r *replay) catchUp(s *step, c *Channel, page *hub.Page) CatchUp {
	effect := CatchUp{Channel: c, Shed: r.lacksMemory(s)}
	if page == nil || page.Last == r.last {
		return effect
	}

	effect.Page = page
	for _, b := range page.Broadcasts {
		if b.Position.Offset > r.replayedUntil {
			break
		}
		var f wsframe.Frame
		if b.Position.Offset > r.last.Offset && b.Published >= r.replayedFrom {
			f, _ = c.version.Replayed(b) // zero if the serializer cannot encode it
		}
		effect.Marked = append(effect.Marked, f)
	}
	return effect
}

// continueReplay continues the replay after the gate has sent what it could.
func (e Progressed) continueReplay(s *step) {
	c := e.Channel
	if !c.phase.receives() || c.extra == nil {
		return
	}

	p := e.Progress
	if p.Announcing {
		Unannounced{c}.apply(s)
	}

	// The replays share one send queue. While the client reads any of them, none counts as stalled.
	for _, other := range s.channels {
		if p.Sent && other.extra != nil && other.extra.replay != nil {
			other.extra.replay.progressAt = s.Now
		}
	}

	switch {
	case p.State == gate.Live:
		c.extra.replay = nil
	case p.State == gate.Lost && p.Invalid:
		c.lose(s, c.Cursor(gate.Unknown, p.InRef))
	case p.State == gate.Lost:
		c.lose(s)
	case c.extra.replay == nil:
		c.extra.replay = &replay{progressAt: s.Now}
		fallthrough
	default:
		c.extra.replay.readOrWait(s, c, e)
	}
}

// readOrWait reads the next page, or waits for the client.
func (r *replay) readOrWait(s *step, c *Channel, e Progressed) {
	switch idle := s.Now.Sub(r.progressAt); {
	case r.reading:
	case idle >= replayTimeout:
		s.do(Limited{Limit: steps.StalledReplay, Topic: c.Topic()})
		c.lose(s)
	case e.Progress.State == gate.Missing && !r.lacksMemory(s):
		r.reading = true
		r.bytes = gate.MaxQueue
		r.retryAt = time.Time{}
		r.last, r.head = e.Progress.Last, e.Progress.Head
		s.do(Read{Channel: c, After: r.last})
	default:
		r.bytes = e.Bytes
		r.retryAt = s.wakeAfter(min(max(idle/2, minReplayWait), maxReplayWait))
	}
}

// checkCursor handles the deadlines of the replay and of the cursor.
func (c *Channel) checkCursor(s *step) {
	extra := c.extra
	if extra == nil || !c.phase.receives() {
		return
	}

	if extra.announceAt != 0 && s.reachedOrWake(s.Start.Add(extra.announceAt)) {
		extra.announceAt = 0
		s.do(Announce{c})
	}

	if r := extra.replay; r != nil && s.reachedOrWake(r.retryAt) {
		r.retryAt = time.Time{}
		s.do(r.catchUp(s, c, nil))
	}
}

func (e Page) apply(s *step) {
	c := e.Channel
	j := joinInStage(c, readingHead, reading)
	r := c.extra.replay

	switch {
	case j != nil:
		j.handlePage(s, e)
	case r == nil || !r.reading: // nothing waits for this page any more
	case e.Err != nil:
		c.lose(s)
	case !e.Page.Recovers(r.last) || e.Page.Last.Offset < r.head:
		// The page begins too late, or ends before a broadcast that is known to exist.
		if !e.Page.Recovers(r.last) && tooShort(e.Page, r.last) {
			s.do(Limited{Limit: steps.ShortHistory, Topic: c.Topic()})
		}
		c.lose(s)
	default:
		r.reading = false
		s.do(r.catchUp(s, c, e.Page))
		s.traceReplay(c, e.Page, r.last, nil)
	}

	s.advance(c)
}

func (e Progressed) apply(s *step) {
	e.continueReplay(s)
	s.advance(e.Channel)
}

func (e Gap) apply(s *step) {
	if e.Channel.phase < detached {
		s.do(CatchUp{Channel: e.Channel})
	}
}

// apply schedules the cursor. It keeps an earlier deadline, so that a busy topic cannot postpone the cursor for ever.
func (e Unannounced) apply(s *step) {
	if extra := e.Channel.extra; extra.announceAt == 0 {
		extra.announceAt = s.wakeAfter(cursorInterval).Sub(s.Start)
	} else {
		s.reachedOrWake(s.Start.Add(extra.announceAt))
	}
}
