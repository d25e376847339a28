package session

import (
	"errors"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/hub"
)

// joinStep is a step of a join. A join takes the steps in this order and skips those
// that it does not need. [joinState.next] selects the next step and has no side
// effects. [Channel.continueJoin] executes the step. The edge handles the client's next
// message for the topic after it has replied to the join.
//
// The edge subscribes before it calls the handler, so that the client misses nothing
// that was published after a snapshot in the handler's reply.
type joinStep uint8

const (
	joinStart     joinStep = iota
	joinWait               // until the channel that is replaced has replied to its pushes
	joinVerify             // the token in the parameters
	joinSubscribe          // the edge receives the broadcasts of the topic, and buffers them
	joinCall               // the handler decides; its reply may contain a snapshot of the topic
	joinRead               // the broadcasts that the client missed are read from the history
	joinAccept             // the client receives the reply, missed and buffered broadcasts, then live ones
	joinReject             // the client receives an error
)

// joinState contains the data for the decisions about a join, except for the results of
// its steps.
type joinState struct {
	*encoder
	ns           *namespace.Namespace
	messageRef   phx.Term // of the phx_join message
	messageTopic phx.Term
	params       Payload // kept for channels with extra only
	presenceKey  string  // in the dialect of Supabase
	grant        *grant.Grant
	replaces     bool // the client has a channel in this topic
	verifies     bool // a token in the parameters is used
	step         joinStep
	history      resumption
	response     JoinResponse // of the handler, while the history is read
}

// joinResult is the result of a step.
type joinResult struct {
	err      error        // why the step failed
	verified *grant.Grant // of joinVerify
	response JoinResponse // of joinCall
	page     *hub.Page    // of joinRead
	socket   *grant.Grant // the latest of the socket
	user     string       // from the handler's Connect
	now      time.Time
}

// joinEffects contains the next step and its data.
type joinEffects struct {
	step     joinStep
	token    string          // joinVerify
	reply    wsframe.Frame   // joinAccept and joinReject
	pushes   []wsframe.Frame // joinAccept: they follow the reply
	presence *Presence       // joinAccept: nil if the user is not listed
	expires  time.Time       // joinAccept: the end of the channel; zero for never
	refused  string          // joinReject: the reason for operators; empty if the edge cannot serve the join now
	counted  outcome         // joinReject
	err      error           // joinReject: ends the span
}

// next returns the next step for the result of the current one.
func (j *joinState) next(r *joinResult) joinEffects {
	do := j.decide(r)
	j.step = do.step
	return do
}

func (j *joinState) decide(r *joinResult) joinEffects {
	switch j.step {
	case joinStart:
		if j.replaces {
			return joinEffects{step: joinWait}
		}
		fallthrough
	case joinWait:
		if j.verifies {
			if token := tokenOf(j.params.json(), j.format.Supabase); token != "" {
				return joinEffects{step: joinVerify, token: token}
			}
		}
		fallthrough
	case joinVerify:
		g, err := rulesOf(j.ns, j.topic).mayJoin(r)
		if err != nil {
			return j.refuse(joinUnauthorized, reason(err))
		}
		j.grant = g
		return joinEffects{step: joinSubscribe}
	case joinSubscribe:
		if r.err != nil {
			return j.fail(r.err)
		}
		if j.ns.Join == namespace.JoinHandler {
			return joinEffects{step: joinCall}
		}
		fallthrough
	case joinCall:
		if j.history.needed() && r.err == nil && !r.response.Refused {
			j.response = r.response
			return joinEffects{step: joinRead}
		}
		return j.respond(r)
	case joinRead:
		if r.err != nil {
			return j.fail(r.err)
		}
		j.history.take(r.page, j.format)
		r.response = j.response
		return j.respond(r)
	default: // joinAccept failed: the topic was lost, or the buffer was full
		return j.fail(r.err)
	}
}

// reasonJoinCrashed is the reason that Phoenix sends if join/3 raises an exception.
const reasonJoinCrashed = "join crashed"

// reasonHandler is the reason for operators. The client receives the handler's reply.
const reasonHandler = "refused by the handler"

// respond selects the next step for the response of the handler. The response is empty
// if the namespace has no handler for joins.
func (j *joinState) respond(r *joinResult) joinEffects {
	switch {
	case errors.Is(r.err, channel.ErrCrashed):
		return j.refuse(joinRefused, reasonJoinCrashed)
	case r.err != nil:
		return j.refuse(joinRefused, reason(r.err))
	}
	reply, err1 := j.encodeResponse(&r.response)
	pushes, err2 := j.encodeEvents(r.response.Pushes)
	presence, err3 := j.presence(r.response.Presence, r.now)
	err := errors.Join(err1, err2, err3)
	switch {
	case errors.As(err, new(ruleError)):
		return j.refuse(joinRefused, reason(err))
	case err != nil:
		return j.refuse(joinRefused, reasonJoinCrashed)
	case r.response.Refused:
		return joinEffects{step: joinReject, refused: reasonHandler, counted: joinRefused, err: errRefused, reply: reply}
	}
	return joinEffects{step: joinAccept, reply: reply, pushes: pushes, presence: presence, expires: r.response.Expires}
}

// encodeResponse returns the reply to the join.
func (j *joinState) encodeResponse(a *JoinResponse) (wsframe.Frame, error) {
	reply := a.Reply
	reply.Status = phx.StatusOK
	switch {
	case a.Refused:
		reply.Status = phx.StatusError
	case j.format.Supabase:
		var err error
		if reply.Payload, err = supabaseReply(reply.Payload); err != nil {
			return wsframe.Frame{}, err
		}
	case reply.Data != nil || reply.Binary:
	case !j.history.resumes():
		return j.version().OK(j.joinRef(), j.messageRef, j.messageTopic), nil
	}
	if !a.Refused {
		var err error
		if reply.Payload, err = j.history.reply(reply.Payload); err != nil {
			return wsframe.Frame{}, err
		}
	}
	return j.encodeReply(j.joinRef(), j.messageRef, j.messageTopic, reply)
}

// errRefused is the error in the span of a rejected join.
var errRefused = errors.New("refused")

// refuse rejects the join because a token or a handler does not allow it.
func (j *joinState) refuse(counted outcome, why string) joinEffects {
	return joinEffects{step: joinReject, refused: why, counted: counted, err: errRefused, reply: j.refusal(why)}
}

// fail rejects the join because the edge cannot serve it now.
func (j *joinState) fail(err error) joinEffects {
	return joinEffects{step: joinReject, counted: joinFailed, err: err, reply: j.refusal(reason(err))}
}

func (j *joinState) refusal(why string) wsframe.Frame {
	return j.version().Refusal(j.joinRef(), j.messageRef, j.messageTopic, why)
}
