package phx

import (
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// Ending is the reason why the connection of a client ended.
type Ending uint8

// The reasons for the end of a connection, for both transports. [Endings] describes
// them.
const (
	EndedLost     Ending = iota
	EndedByClient        // not used in any other case, because phoenix.js before 1.8.16 does not reconnect after 1000
	EndedKicked
	EndedProtocol
	EndedIdle
	EndedPayload
	EndedPolicy
	EndedTooBig
	EndedInternal
	EndedRestart
	EndedSlow
	ConnectionEndings // number of endings
)

// EndingInfo describes what a client receives when its connection or channel ends, and
// how phoenix.js reacts.
type EndingInfo struct {
	Reason string       // value of the attribute "reason" of metrics; "" for channels
	Code   wsframe.Code // close code for WebSocket clients; 0 for channels
	Status int          // status in the body of the next long-poll response; 0 if this ending does not occur over long-poll
	Event  string       // event that ends a channel; "" for connections
	When   string
	Client string // reaction of phoenix.js
}

// Reactions of phoenix.js.
const (
	reconnects     = "reconnects and joins again"
	reconnectsPoll = reconnects + "; over long-poll, versions before 1.8.2 do not join again"
)

// Endings contains the endings of connections at their index, and then those of
// channels. docs/reference/close-codes.md is generated from it.
var Endings = [...]EndingInfo{ //nolint:gochecknoglobals // a constant table
	EndedLost:     {Reason: "gone", Code: wsframe.CodeAbnormal, Status: 500, When: "the connection broke, or the edge crashed", Client: reconnects},
	EndedByClient: {Reason: "client", Code: wsframe.CodeNormal, When: "the client closed the connection", Client: "does not reconnect"},
	EndedKicked:   {Reason: "kicked", Code: wsframe.CodeGoingAway, Status: 410, When: "a backend or an operator disconnected the client, or the token of its socket expired", Client: reconnectsPoll},
	EndedProtocol: {Reason: "protocol", Code: wsframe.CodeProtocol, When: "the client sent an invalid WebSocket frame", Client: reconnects},
	EndedIdle:     {Reason: "idle", Code: wsframe.CodeProtocol, Status: 410, When: "the client sent nothing for `idle_timeout`; over long-poll: it did not poll for 1.5 times `longpoll_window`", Client: reconnectsPoll},
	EndedPayload:  {Reason: "payload", Code: wsframe.CodeBadPayload, When: "the client sent text that is not UTF-8, or invalid compressed data", Client: reconnects},
	EndedPolicy:   {Reason: "policy", Code: wsframe.CodePolicy, Status: 500, When: "the address or the user of the client has too many connections, or the client sent compressed data that is longer than its content. With `explain_rejections`, also a rejected client after one minute, with the reason", Client: reconnects},
	EndedTooBig:   {Reason: "too_big", Code: wsframe.CodeTooBig, When: "the client sent a frame or message above the size limit", Client: reconnects},
	EndedInternal: {Reason: "internal", Code: wsframe.CodeInternal, Status: 410, When: "the client sent an invalid Phoenix message, or an internal error occurred", Client: reconnectsPoll},
	EndedRestart:  {Reason: "restart", Code: wsframe.CodeRestart, Status: 500, When: "the edge drains or moves the client to another edge. Messages that the client sends before its own close frame are still handled", Client: reconnects},
	EndedSlow:     {Reason: "slow", Code: wsframe.CodeTryAgain, Status: 500, When: "the client reads too slowly: its send queue is above `outbox_bytes`, and the client reads less than an eighth of `outbox_bytes` in 5 s; or its send queue reaches eight times `outbox_bytes`, not counting 16 MiB of large messages", Client: reconnects},

	{Event: channel.EventClose, When: "the client left the topic or joined it again, or a backend or an operator closed the channel", Client: "does not join again"},
	{Event: channel.EventError, When: "the channel failed, its token expired, the owner of the topic was unreachable for 5 s, or messages may be missing", Client: "joins again"},
}

// String returns the value of the metric attribute "reason".
func (e Ending) String() string { return Endings[e].Reason }

// EndingOf returns the ending for a close code that Skein sends. If two endings have
// the same code, it returns the first.
func EndingOf(code wsframe.Code) Ending {
	for e := range ConnectionEndings {
		if Endings[e].Code == code {
			return e
		}
	}
	return EndedInternal
}
