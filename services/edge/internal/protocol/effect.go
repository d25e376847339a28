package protocol

import (
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/gate"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
)

// Effects is what the edge has to do after a step. A step only adds to it.
type Effects struct {
	// Queue must be executed in order, and after the effects of all earlier steps. Further steps
	// may happen in the meantime.
	Queue []Effect
	// WakeAt is a time at which a [Tick] is needed; zero for none. It does not replace an earlier
	// time that has not come yet.
	WakeAt time.Time
	// Pause and Resume stop and continue the reading of the connection, before the next step.
	Pause, Resume bool
	// Relist is false if the latest step has changed neither [Client.Reach], [Client.Closed] nor [Client.Finished].
	Relist bool

	step step // Keeping the current step here saves a heap allocation for each event.
}

// Effect is a [ResultCode], a [ClaimChecked], or a type of this file. [Subscribe] and [GoLive] are pointers into
// their join, because short-lived allocations among the long-lived channels would fragment the heap.
type Effect interface{ isEffect() }

// Effects on the connection.
type (
	// Send sends a frame. Err is the failure that the frame reports, or nil.
	Send struct {
		Frame wsframe.Frame
		Err   error
	}
	// Close closes the socket.
	Close struct {
		Code   wsframe.Code
		Reason string
	}
	// Finished reports, once, that the connection has closed and none of its messages is pending.
	Finished struct{}
)

// Effects on the deliveries to a channel.
type (
	// Subscribe adds a channel to its topic, and buffers the broadcasts. If Replaces is set, no
	// broadcast falls between that channel and the new one.
	Subscribe struct {
		Channel, Replaces *Channel
		Format            hub.Format
		Resumes           bool
		AwaitsHistory     bool
		Latest            bool // the namespace has latest events
		PushOnly          bool // the channel stays outside its topic, so that nothing can reach it
		User              string
		Earlier           []string // see [Resume]
	}
	// GoLive sends Frames and opens the gate, in one step between two broadcasts.
	GoLive struct {
		CatchUp
		Frames []wsframe.Frame
		Form   gate.Form
		Start  channel.Position
		Result Opened // belongs to the executor
	}
	// CatchUp lets the gate send what the client has missed, from its buffer and from Page, which may be nil.
	CatchUp struct {
		Channel *Channel
		Page    *hub.Page
		Marked  []wsframe.Frame // replace the first frames of the page, to say that they are replayed
		Shed    bool            // the gate must not keep what the client does not take now
	}
	// Release opens the gate of a channel whose join has failed, so that it continues the channel that it has replaced.
	// The result is [Progressed].
	Release struct{ Channel *Channel }
	// Announce lets the gate send the client's cursor.
	Announce struct{ Channel *Channel }
	// Unsubscribe ends the deliveries. It may be repeated.
	Unsubscribe struct{ Channel *Channel }
	// Identify changes the user of a channel, or of the socket if Channel is nil.
	Identify struct {
		Channel *Channel
		User    string
	}
)

// Calls of other parts of the fleet.
type (
	// Verify checks a token.
	Verify struct {
		Channel *Channel
		Token   string
	}
	// Read reads the last Latest broadcasts of the history, or else those after a position.
	Read struct {
		Channel *Channel
		After   channel.Position
		Latest  int
		Span    *Span // of the join; nil afterwards
	}
	// CallJoin lets the handler decide about a join.
	CallJoin struct {
		Channel   *Channel
		Namespace *namespace.Namespace
		Caller    Caller
		Params    Payload
		Span      *Span
	}
	// CallPush lets the handler decide about a push.
	CallPush struct {
		Push       *Push
		Namespace  *namespace.Namespace
		Caller     Caller
		Event, Ref string
		Payload    Payload
	}
	// Leave reports the end of a channel to the handler.
	Leave struct {
		Channel   *Channel
		Namespace *namespace.Namespace
		Caller    Caller
		Reason    LeaveReason
	}
	// Publish publishes a broadcast of a push.
	Publish struct {
		Push      *Push
		Broadcast channel.Broadcast
		User, Key string // for the span; the key is that of the client
		Wait      Wait   // for the span
	}
)

// Effects on presence lists, and on the events of backends.
type (
	// Watch starts to send the presence list to a channel, and adds Entry unless it is nil.
	Watch struct {
		Channel   *Channel
		Entry     *Presence
		MaxListed int
	}
	// Track changes the entry of a channel that watches the list. nil removes it.
	Track struct {
		Channel *Channel
		Entry   *Presence
	}
	// Unwatch undoes Watch. Returns is set if the client reconnects to another edge.
	Unwatch struct {
		Channel *Channel
		Returns bool
	}
	// Occupy reports a joined channel. After a [Reload], it is repeated, also for the socket.
	Occupy Identify
	// Vacate reports the end of a channel, or of the socket if Channel is nil. Returns is set if the
	// client did not choose to leave.
	Vacate Unwatch
)

// Effects for operators.
type (
	// JoinWorked counts a successful join.
	JoinWorked struct{ Channel *Channel }
	// Renewed reports the checksum of a new token, and the names of its claims that need a new decision of a handler.
	Renewed struct {
		Token   uint32
		Changed []string
	}
	// PushWorked counts a push that has had its effect.
	PushWorked struct{ Channel *Channel }
	// PushRejected counts any other push. Event and Detail may be empty.
	PushRejected struct{ Topic, Event, Reason, Detail string }
	// Rejected logs the reason of a rejected join.
	Rejected struct{ Topic, User, Reason, Detail string }
	// JoinUnserved reports a join that was allowed, but that the edge could not serve.
	JoinUnserved struct{ Topic, User, Reason string }
	// Ended reports that a channel of a known user ends although its socket is open. Reason is what
	// the client receives, and may be empty.
	Ended struct {
		Channel      *Channel
		Why          LeaveReason
		User, Reason string
	}
	// Dropped reports messages of a closed socket that the edge has read, but will not handle.
	Dropped struct {
		Messages int
		Err      error
	}
	// Banned reports that a [Kick] or [Suspend] has matched a channel, or the socket if Channel is nil. A socket is also
	// banned when its token ends. If Live is set, the deliveries of the channel may be ended before the earlier effects
	// are executed.
	Banned struct {
		Channel *Channel
		Live    bool
	}
	// Outdated reports that a [Reload] has left a channel with its old namespace.
	Outdated struct{}
	// BeginSpan starts a span.
	BeginSpan struct{ *Span }
	// EndSpan ends a span.
	EndSpan struct{ *Span }
	// Replayed reports broadcasts that a channel receives from the history, for their traces.
	Replayed struct {
		Channel    *Channel
		User       string
		Broadcasts []channel.Broadcast
		Join       *Span // nil after the join
	}
	// Limited reports a limit that has applied to the socket, or to its channel of a topic.
	Limited struct {
		Limit steps.Limit
		Topic string
		Pause time.Duration // that [steps.PushRate] causes
	}
	// Resumed counts a successful join with a cursor.
	Resumed struct{ Recovered bool }
)

func (ResultCode) isEffect()   {}
func (Send) isEffect()         {}
func (Close) isEffect()        {}
func (Finished) isEffect()     {}
func (*Subscribe) isEffect()   {}
func (*GoLive) isEffect()      {}
func (CatchUp) isEffect()      {}
func (Release) isEffect()      {}
func (Announce) isEffect()     {}
func (Unsubscribe) isEffect()  {}
func (Identify) isEffect()     {}
func (Verify) isEffect()       {}
func (Read) isEffect()         {}
func (CallJoin) isEffect()     {}
func (CallPush) isEffect()     {}
func (Leave) isEffect()        {}
func (Publish) isEffect()      {}
func (Watch) isEffect()        {}
func (Track) isEffect()        {}
func (Unwatch) isEffect()      {}
func (Occupy) isEffect()       {}
func (Vacate) isEffect()       {}
func (JoinWorked) isEffect()   {}
func (Renewed) isEffect()      {}
func (PushWorked) isEffect()   {}
func (PushRejected) isEffect() {}
func (Rejected) isEffect()     {}
func (JoinUnserved) isEffect() {}
func (Ended) isEffect()        {}
func (Dropped) isEffect()      {}
func (Banned) isEffect()       {}
func (Outdated) isEffect()     {}
func (BeginSpan) isEffect()    {}
func (EndSpan) isEffect()      {}
func (Replayed) isEffect()     {}
func (Limited) isEffect()      {}
func (Resumed) isEffect()      {}
