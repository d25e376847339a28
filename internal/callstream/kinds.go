package callstream

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/turns"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Kind has the names of one kind of calls, and the rules that edges and routers apply to it.
type Kind struct {
	Method string // of gRPC
	Label  string // in metrics
	Path   string // below the URL of an HTTP handler
	Class  turns.Class

	Repeatable bool // a router may repeat it although the handler may have received it
	Resent     bool // a router repeats it for as long as it finds no connection, because nobody else does
	Durable    bool // its sender repeats it until it is acknowledged, so the same request keeps its id
	Optional   bool // a handler need not have it
	Outlives   bool // it is made even if its caller leaves while it waits

	request proto.Message // an empty one; nil if the stream does not carry the kind
}

// HistoryLabel is the label of [History].
const HistoryLabel = "history"

// The kinds of calls.
//
//nolint:gochecknoglobals // a constant table
var (
	Connect = &Kind{
		Method: handlerv1.ChannelHandler_Connect_FullMethodName, Label: "connect", Path: "/connect", request: &handlerv1.ConnectRequest{},
		Class: turns.Connect, Repeatable: true,
	}
	CheckOrigin = &Kind{
		Method: handlerv1.ChannelHandler_CheckOrigin_FullMethodName, Label: "check_origin", Path: "/check-origin", request: &handlerv1.CheckOriginRequest{},
		Class: turns.Connect, Repeatable: true,
	}
	Join = &Kind{
		Method: handlerv1.ChannelHandler_Join_FullMethodName, Label: "join", Path: "/join", request: &handlerv1.JoinRequest{},
		Class: turns.Join, Repeatable: true,
	}
	Push = &Kind{
		Method: handlerv1.ChannelHandler_Push_FullMethodName, Label: "push", Path: "/push", request: &handlerv1.PushRequest{},
		Class: turns.Push, Resent: true,
	}
	Leave = &Kind{
		Method: handlerv1.ChannelHandler_Leave_FullMethodName, Label: "leave", Path: "/leave", request: &handlerv1.LeaveRequest{},
		Class: turns.Background, Repeatable: true, Optional: true, Outlives: true,
	}
	Events = &Kind{
		Method: handlerv1.EventService_HandleEvents_FullMethodName, Label: "events", Path: "/events",
		Class: turns.Background, Durable: true,
	}

	// Kinds has the kinds that reach a handler.
	Kinds = []*Kind{Push, Join, Leave, Connect, CheckOrigin, Events}

	// History is served by the router itself.
	History = &Kind{
		Method: meshv1.MeshService_ReadHistory_FullMethodName, Label: HistoryLabel, request: &meshv1.ReadHistoryRequest{},
	}
)

// streamed returns the kind with a method of gRPC, or nil if the stream does not carry it.
func streamed(method string) *Kind {
	if method == History.Method {
		return History
	}
	for _, k := range Kinds {
		if k.Method == method && k.request != nil {
			return k
		}
	}
	return nil
}

// Longest waits of calls.
const (
	leaveWait = 30 * time.Second
	entryWait = 5 * time.Second // of joins and connects, because phoenix.js gives up after 10 s
)

// Patience returns how long a call with this timeout may wait for its turn. The timeout begins
// afterwards, so a wait never takes the time that the handler needs.
func (k *Kind) Patience(timeout time.Duration) time.Duration {
	switch {
	case k.Outlives:
		return leaveWait
	case k.Class == turns.Push:
		return timeout - timeout/10
	}
	return min(timeout-timeout/4, entryWait)
}

// CallerOf returns whose turn a request uses.
func CallerOf(request proto.Message, tenantClaim string) turns.Caller {
	switch r := request.(type) {
	case interface{ GetCaller() *handlerv1.Caller }:
		return turns.CallerOf(r.GetCaller(), tenantClaim)
	case *handlerv1.ConnectRequest:
		return turns.CallerOf(r, tenantClaim)
	}
	return turns.Caller{}
}
