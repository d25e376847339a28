package session_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

func appJoin(c call) (a protocol.JoinResponse, err error) {
	switch c.caller.Topic {
	case "room:hello":
		a.Reply.Payload = text(fmt.Sprintf(`{"params":%s,"welcome":true}`, c.payload.Data))
	case "room:forbidden":
		a.Refused, a.Reply.Payload = true, text(`{"reason":"unauthorized"}`)
	case "room:no":
		a.Refused = true
	case "room:crash":
		err = channel.ErrCrashed
	case "room:invalid":
		a.Reply.Payload = text(`{"welcome"`)
	case "room:binjoin":
		a.Reply.Payload = opaque("\x01\x02\x03")
	case "room:trial":
		a.User, a.Expires = "zoe", time.Now().Add(time.Minute)
	case "room:greet":
		a.Pushes = []protocol.Event{{Name: "greeting", Payload: text(`{"hello":"there"}`)}}
	}
	return a, err
}

func appPush(c call) (a protocol.PushResponse, err error) {
	ok := replyWith("ok", protocol.Payload{})
	switch c.event {
	case "echo":
		a.Reply = replyWith("ok", c.payload)
	case "echo_error":
		a.Reply = replyWith("error", c.payload)
	case "echo_custom":
		a.Reply = replyWith("weird_status", c.payload)
	case "ref":
		a.Reply = replyWith("", text(fmt.Sprintf(`[%q,%q]`, c.caller.JoinRef, c.ref)))
	case "no_reply":
	case "push_me":
		a.Pushes = []protocol.Event{{Name: "pushed", Payload: c.payload}}
	case "push_me_reply":
		a.Pushes, a.Reply = []protocol.Event{{Name: "pushed", Payload: c.payload}}, ok
	case "shout":
		c.broadcast(c.caller.Topic, "shout", channel.Connection{})
		a.Reply = ok
	case "shout_from":
		c.broadcast(c.caller.Topic, "shout", channel.Connection{Edge: "edge-1", ID: c.caller.Connection})
		a.Reply = ok
	case "elsewhere":
		c.broadcast("room:other", "from_afar", channel.Connection{})
	case "exit_shutdown":
		a.Stop = true
	case "exit_reason":
		a.Stop, a.StopReason = true, "the game is over"
	case "who":
		a.Reply = replyWith("ok", text(fmt.Sprintf("%q", c.caller.User)))
	case "exit_reply":
		a.Stop, a.Reply = true, replyWith("ok", c.payload)
	case "bin_reply":
		a.Reply = replyWith("ok", opaque("\x01\x02"))
	case "bad_reply":
		a.Reply = replyWith("ok", text(`{`))
	case "bad_push":
		a.Pushes = []protocol.Event{{Name: "phx_close"}}
	case "slow":
		err = channel.ErrTimeout
	case "down":
		err = channel.ErrUnavailable
	case "full":
		err = channel.ErrOverloaded
	default:
		err = channel.ErrCrashed
	}
	return a, err
}

// handled returns a mesh with a handler for the topics room:*, and its backend.
func handled(tb testing.TB, limits protocol.Limits) (*mesh, *backend) {
	tb.Helper()
	b := &backend{}
	m := newMeshOf(tb, limits, session.Deps{Backend: b},
		namespace.Namespace{Topics: "room:*", Join: namespace.JoinHandler, Push: namespace.PushHandler, Handler: "passthrough:///app"})
	m.world = b.serve
	return m, b
}

// handlerCases are recordings of Phoenix 1.8.12 with the channel of app.
var handlerCases = []struct{ name, script string }{
	{"W001 join", joinLobby},
	{"W002 join with a reply", `→ ["3","3","room:hello","phx_join",{"token":"x"}]
		← ["3","3","room:hello","phx_reply",{"response":{"params":{"token":"x"},"welcome":true},"status":"ok"}]`},
	{"W007 join refused", `→ ["1","1","room:forbidden","phx_join",{}]
		← ["1","1","room:forbidden","phx_reply",{"response":{"reason":"unauthorized"},"status":"error"}]
		→ ["1","2","room:forbidden","echo",{}]
		← [null,"2","room:forbidden","phx_reply",{"response":{"reason":"unmatched topic"},"status":"error"}]`},
	{"join refused without a reply", `→ ["1","1","room:no","phx_join",{}]
		← ["1","1","room:no","phx_reply",{"response":{},"status":"error"}]`},
	{"W008 join crashed", `→ ["1","1","room:crash","phx_join",{}]
		← ["1","1","room:crash","phx_reply",{"response":{"reason":"join crashed"},"status":"error"}]`},
	{"W009 invalid response to a join", `→ ["1","1","room:invalid","phx_join",{}]
		← ["1","1","room:invalid","phx_reply",{"response":{"reason":"join crashed"},"status":"error"}]`},
	{"W010 no namespace", `→ ["4","4","nope:1","phx_join",{}]
		← [null,"4","nope:1","phx_reply",{"response":{"reason":"unmatched topic"},"status":"error"}]`},
	{"W016 join with a string", `→ ["1","1","room:hello","phx_join","str"]
		← ["1","1","room:hello","phx_reply",{"response":{"params":"str","welcome":true},"status":"ok"}]`},
	{"W019 join with a binary reply", `→ ["1","1","room:binjoin","phx_join",{}]
		← BIN \x01\x01\x01\x0c\x0211room:binjoinok\x01\x02\x03`},
	{"W022 duplicate join followed by a push", `→ ["1","1","room:greet","phx_join",{}]
		← ["1","1","room:greet","phx_reply",{"response":{},"status":"ok"}]
		← ["1",null,"room:greet","greeting",{"hello":"there"}]
		→ ["5","5","room:greet","phx_join",{}]
		← ["5","5","room:greet","phx_reply",{"response":{},"status":"ok"}]
		← ["1","1","room:greet","phx_close",{}]
		← ["5",null,"room:greet","greeting",{"hello":"there"}]`},
	{"W025 leave", joinLobby + `→ ["1","2","room:lobby","phx_leave",{}]
		← ["1","2","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		← ["1","1","room:lobby","phx_close",{}]`},
	{"W029 leave with join_ref null", `→ ["5","5","room:lobby","phx_join",{}]
		← ["5","5","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		→ [null,"6","room:lobby","phx_leave",{}]
		← ["5","6","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		← ["5","5","room:lobby","phx_close",{}]`},
	{"W005 join_ref null", `→ [null,"9","room:lobby","phx_join",{}]
		← [null,"9","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		→ [null,"10","room:lobby","echo",{"a":1}]
		← ["9","10","room:lobby","phx_reply",{"response":{"a":1},"status":"ok"}]
		→ ["9","11","room:lobby","echo",{"a":2}]
		← ["9","11","room:lobby","phx_reply",{"response":{"a":2},"status":"ok"}]
		→ [null,"12","room:lobby","push_me",{"a":3}]
		← ["9",null,"room:lobby","pushed",{"a":3}]
		→ [null,"13","room:lobby","phx_leave",{}]
		← ["9","13","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		← [null,null,"room:lobby","phx_close",{}]`},
	{"W040 reply with an error", joinLobby + `→ ["1","2","room:lobby","echo_error",{"why":1}]
		← ["1","2","room:lobby","phx_reply",{"response":{"why":1},"status":"error"}]`},
	{"W041 reply with a status of its own", joinLobby + `→ ["1","2","room:lobby","echo_custom",{"a":1}]
		← ["1","2","room:lobby","phx_reply",{"response":{"a":1},"status":"weird_status"}]`},
	{"W043 push without reply", joinLobby + `→ ["1","2","room:lobby","push_me",{"p":1}]
		← ["1",null,"room:lobby","pushed",{"p":1}]`},
	{"W044 push, then reply", joinLobby + `→ ["1","2","room:lobby","push_me_reply",{"p":1}]
		← ["1",null,"room:lobby","pushed",{"p":1}]
		← ["1","2","room:lobby","phx_reply",{"response":{},"status":"ok"}]`},
	{"W052 payloads of any kind", joinLobby + `→ ["1","2","room:lobby","echo","str"]
		← ["1","2","room:lobby","phx_reply",{"response":"str","status":"ok"}]
		→ ["1","3","room:lobby","echo",[1]]
		← ["1","3","room:lobby","phx_reply",{"response":[1],"status":"ok"}]
		→ ["1","4","room:lobby","echo",null]
		← ["1","4","room:lobby","phx_reply",{"response":null,"status":"ok"}]`},
	{"W055 crash", joinLobby + `→ ["1","2","room:lobby","crash",{}]
		` + crashed + `→ ["1","3","room:lobby","echo",{}]
		← [null,"3","room:lobby","phx_reply",{"response":{"reason":"unmatched topic"},"status":"error"}]
		` + joinLobby},
	{"W056 invalid reply to a push", joinLobby + `→ ["1","2","room:lobby","bad_reply",{}]
		` + crashed + joinLobby + `→ ["1","2","room:lobby","bad_push",{}]
		` + crashed},
	{"stop with a reason", joinLobby + `→ ["1","2","room:lobby","exit_reason",{}]
		← ["1","1","room:lobby","phx_close",{"reason":"the game is over"}]`},
	{"W058 stop", joinLobby + `→ ["1","2","room:lobby","exit_shutdown",{}]
		← ["1","1","room:lobby","phx_close",{}]`},
	{"W059 stop with a reply", joinLobby + `→ ["1","2","room:lobby","exit_reply",{"bye":1}]
		← ["1","2","room:lobby","phx_reply",{"response":{"bye":1},"status":"ok"}]
		← ["1","1","room:lobby","phx_close",{}]`},
	{"W061 the protocol's own events", joinLobby + `→ ["1","2","room:lobby","phx_reply",{}]
		` + crashed},
	{"W103 event is a number", joinLobby + `→ ["1","2","room:lobby",5,{}]
		` + crashed},
	{"W064 broadcast", joinLobby + `B→ ["7","7","room:lobby","phx_join",{}]
		B← ["7","7","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		→ ["1","2","room:lobby","shout",{"m":"hi"}]
		← [null,null,"room:lobby","shout",{"m":"hi"}]
		← ["1","2","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		B← [null,null,"room:lobby","shout",{"m":"hi"}]`},
	{"W065 broadcast without the sender", joinLobby + `B→ ["7","7","room:lobby","phx_join",{}]
		B← ["7","7","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		→ ["1","2","room:lobby","shout_from",{"m":"hi"}]
		← ["1","2","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		B← [null,null,"room:lobby","shout",{"m":"hi"}]`},
	{"broadcast to another topic", joinLobby + `B→ ["7","7","room:other","phx_join",{}]
		B← ["7","7","room:other","phx_reply",{"response":{},"status":"ok"}]
		→ ["1","2","room:lobby","elsewhere",{}]
		B← [null,null,"room:other","from_afar",{}]`},
	{"W066 binary", joinLobby + `→ BIN \x00\x01\x01\x0a\x0412room:lobbyecho\x00\xfe
		← BIN \x01\x01\x01\x0a\x0212room:lobbyok\x00\xfe`},
	{"refs for the handler", `→ [{"a":1},7,"room:lobby","phx_join",{}]
		← [{"a":1},7,"room:lobby","phx_reply",{"response":{},"status":"ok"}]
		→ [{"a":1},null,"room:lobby","ref",{}]
		← [{"a":1},null,"room:lobby","phx_reply",{"response":["{\"a\":1}",""],"status":"ok"}]`},
	{"a handler that cannot answer now", joinLobby + `→ ["1","2","room:lobby","slow",{}]
		← ["1","2","room:lobby","phx_reply",{"response":{"reason":"timeout"},"status":"error"}]
		→ ["1","3","room:lobby","down",{}]
		← ["1","3","room:lobby","phx_reply",{"response":{"reason":"unavailable"},"status":"error"}]
		→ ["1","4","room:lobby","full",{}]
		← ["1","4","room:lobby","phx_reply",{"response":{"reason":"overloaded"},"status":"error"}]
		→ ["1","5","room:lobby","echo",{}]
		← ["1","5","room:lobby","phx_reply",{"response":{},"status":"ok"}]`},
	{"W063 a slow push holds up its channel alone", joinLobby + `→ ["2","2","room:hello","phx_join",{}]
		← ["2","2","room:hello","phx_reply",{"response":{"params":{},"welcome":true},"status":"ok"}]
		hold
		→ ["1","3","room:lobby","echo",{"n":1}]
		→ ["1","4","room:lobby","echo",{"n":2}]
		` + heartbeat + `go
		← ["1","3","room:lobby","phx_reply",{"response":{"n":1},"status":"ok"}]
		← ["1","4","room:lobby","phx_reply",{"response":{"n":2},"status":"ok"}]`},
	{"R7 two leaves after pushes", joinLobby + `hold
		→ ["1","2","room:lobby","echo",{"n":1}]
		→ ["1","3","room:lobby","shout",{"n":2}]
		→ ["1","4","room:lobby","phx_leave",{}]
		→ ["1","5","room:lobby","phx_leave",{}]
		→ ["1","6","room:lobby","echo",{}]
		` + heartbeat + `go
		← ["1","2","room:lobby","phx_reply",{"response":{"n":1},"status":"ok"}]
		← [null,null,"room:lobby","shout",{"n":2}]
		← ["1","3","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		← ["1","4","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		← ["1","1","room:lobby","phx_close",{}]
		` + joinLobby},
	{"R9 leave and join after a push", joinLobby + `hold
		→ ["1","2","room:lobby","echo",{"n":1}]
		→ ["1","3","room:lobby","phx_leave",{}]
		→ ["4","4","room:lobby","phx_join",{}]
		→ [null,"99","phoenix","heartbeat",{}]
		← [null,"99","phoenix","phx_reply",{"response":{},"status":"ok"}]
		go
		← ["1","2","room:lobby","phx_reply",{"response":{"n":1},"status":"ok"}]
		← ["1","3","room:lobby","phx_reply",{"response":{},"status":"ok"}]
		← ["1","1","room:lobby","phx_close",{}]
		← ["4","4","room:lobby","phx_reply",{"response":{},"status":"ok"}]`},
	{"pushes after a crash are lost", joinLobby + `hold
		→ ["1","2","room:lobby","crash",{}]
		→ ["1","3","room:lobby","echo",{}]
		go
		` + crashed + joinLobby},
}

// The handler of a join identifies the user, and its decision is valid for one minute.
func TestDecisionOfAHandlerExpires(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		m, b := handled(t, session.DefaultLimits())
		a := m.client(1)
		m.joined(t, a, "room:trial")
		a.text(`["1","2","room:trial","who",{}]`)
		m.settle(a)
		a.got(t, `["1","2","room:trial","phx_reply",{"response":"zoe","status":"ok"}]`)
		time.Sleep(time.Minute - time.Millisecond) // virtual time
		synctest.Wait()
		a.got(t)
		time.Sleep(time.Millisecond) // virtual time
		synctest.Wait()
		a.got(t, `["1","1","room:trial","phx_error",{"reason":"authorization expired"}]`)
		if got, want := b.ended(), fmt.Sprintf("room:trial 1 %d", protocol.LeftExpired); !slices.Equal(got, []string{want}) {
			t.Errorf("the handler received %q, want %q", got, want)
		}
		m.joined(t, a, "room:trial")
		if closed, _ := a.session.Disconnect("zoe", "", ""); !closed {
			t.Error("the user of the channel cannot be disconnected")
		}
		a.hangUp()
	})
}

func TestHandler(t *testing.T) {
	for _, c := range handlerCases {
		t.Run(c.name, func(t *testing.T) {
			m, _ := handled(t, session.DefaultLimits())
			newStageOf(t, m, protocol.Hello{}).play(c.script)
		})
	}
}

// W190 and the other differences for clients of version 1.
func TestVersion1(t *testing.T) {
	const join = `→ {"topic":"room:hello","event":"phx_join","payload":{"a":1},"ref":"1"}
		← {"event":"phx_reply","payload":{"response":{"params":{"a":1},"welcome":true},"status":"ok"},"ref":"1","topic":"room:hello"}
		`
	const crashed = `← {"event":"phx_error","payload":{"reason":"channel_crash"},"ref":null,"topic":"room:hello"}
		`
	for name, script := range map[string]string{
		"W190": join + `→ {"topic":"room:hello","event":"echo","payload":{"a":1},"ref":"2"}
			← {"event":"phx_reply","payload":{"response":{"a":1},"status":"ok"},"ref":"2","topic":"room:hello"}
			→ {"topic":"room:hello","event":"shout","payload":{"m":1},"ref":"3"}
			← {"event":"shout","payload":{"m":1},"ref":null,"topic":"room:hello"}
			← {"event":"phx_reply","payload":{"response":{},"status":"ok"},"ref":"3","topic":"room:hello"}
			→ {"topic":"phoenix","event":"heartbeat","payload":{},"ref":"4"}
			← {"event":"phx_reply","payload":{"response":{},"status":"ok"},"ref":"4","topic":"phoenix"}
			→ {"topic":"room:hello","event":"nosuch","payload":{},"ref":"5"}
			` + crashed + `→ {"topic":"room:hello","event":"echo","payload":{},"ref":"6"}
			← {"event":"phx_reply","payload":{"response":{"reason":"unmatched topic"},"status":"error"},"ref":"6","topic":"room:hello"}
			→ {"topic":"room:hello","event":"phx_join","payload":{},"ref":"7"}
			← {"event":"phx_reply","payload":{"response":{"params":{},"welcome":true},"status":"ok"},"ref":"7","topic":"room:hello"}
			→ {"topic":"room:hello","event":"phx_leave","payload":{},"ref":"8"}
			← {"event":"phx_reply","payload":{"response":{},"status":"ok"},"ref":"8","topic":"room:hello"}
			← {"event":"phx_close","payload":{},"ref":null,"topic":"room:hello"}`,
		"W191 missing key": `→ {"topic":"room:lobby","event":"phx_join","ref":"1"}
			← CLOSE 1011`,
		"W193 binary frame": `→ BIN \x00\x01\x02
			← CLOSE 1011`,
		"duplicate join": join + `→ {"topic":"room:hello","event":"phx_join","payload":{"a":1},"ref":"2"}
			← {"event":"phx_reply","payload":{"response":{"params":{"a":1},"welcome":true},"status":"ok"},"ref":"2","topic":"room:hello"}
			← {"event":"phx_close","payload":{},"ref":null,"topic":"room:hello"}`,
		"push": join + `→ {"topic":"room:hello","event":"push_me","payload":{"a":1},"ref":"2"}
			← {"event":"pushed","payload":{"a":1},"ref":null,"topic":"room:hello"}`,
		"binary reply": join + `→ {"topic":"room:hello","event":"bin_reply","payload":{},"ref":"2"}
			` + crashed,
		"binary reply to a join": `→ {"topic":"room:binjoin","event":"phx_join","payload":{},"ref":"1"}
			← {"event":"phx_reply","payload":{"response":{"reason":"join crashed"},"status":"error"},"ref":"1","topic":"room:binjoin"}`,
	} {
		t.Run(name, func(t *testing.T) {
			m, _ := handled(t, session.DefaultLimits())
			newStageOf(t, m, protocol.Hello{Version: phx.V1}).play(script)
		})
	}
}

func TestEdgeAcceptsTheJSONThatRoutersAccept(t *testing.T) {
	const odd = `{"a":"\ud83d","b":1e999}`
	m, b := handled(t, session.DefaultLimits())
	a := m.client(1)
	a.text(`["1","1","room:lobby","phx_join",{}]`)
	a.pump()
	m.confirm()
	c, _ := b.next()
	c.join(protocol.JoinResponse{Reply: protocol.Reply{Payload: text(odd)}, Presence: &protocol.Presence{Key: "ada", Meta: []byte(odd)}}, nil)
	a.got(t, `["1","1","room:lobby","phx_reply",{"response":`+odd+`,"status":"ok"}]`)
}

// holdBack answers the oldest call like a router at which a slow push of its channel is still open.
func (b *backend) holdBack() {
	held, _ := b.next()
	held.push(protocol.PushResponse{}, errors.Join(channel.ErrTimeout, pushkey.ErrPending))
}

func TestPushesThatARouterHoldsBackAreRepeated(t *testing.T) {
	sends := func(frame string) func(*client) { return func(a *client) { a.text(frame); a.pump() } }
	all := []string{"0", "1", "2"}
	for name, c := range map[string]struct {
		then  func(*client)
		holds int // of 5 s each; a slow push stays open for less than a minute
		want  []string
	}{
		"nothing": {func(*client) {}, 12, all},
		"a leave": {sends(`["1","9","room:lobby","phx_leave",{}]`), 12, all},
		"a token": {sends(`["1","9","room:lobby","skein:token",{"token":"t"}]`), 12, all},
		"a close": {(*client).hangUp, 12, all},
		"a join":  {sends(`["9","9","room:lobby","phx_join",{}]`), 1, nil},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				m, b := handled(t, session.DefaultLimits())
				a := m.client(1)
				m.joinedRoom(t, a)
				a.echo(3)
				a.pump()
				c.then(a)

				for range c.holds {
					pass(5 * time.Second)
					b.holdBack()
				}
				if got := b.refs(); !slices.Equal(got, c.want) {
					t.Errorf("the handler received %v, want %v", got, c.want)
				}
			})
		})
	}
}

func TestANewTokenPassesPushesThatARouterHoldsBack(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		b, keys := &backend{}, &later{}
		m := newMeshOf(t, session.DefaultLimits(), session.Deps{Backend: b, Tokens: keys},
			namespace.Namespace{Topics: "room:*", Join: namespace.JoinToken, Push: namespace.PushHandler, Handler: "app"})
		a := m.clientOf(1, protocol.Hello{Grant: granted(t, `{}`)})
		m.joined(t, a, "room:lobby")
		a.echo(3)
		a.text(`["1","9","room:lobby","skein:token",{"token":"{}"}]`)
		a.pump()

		b.holdBack()
		if len(keys.done) != 1 {
			t.Fatalf("%d tokens are being verified, want 1", len(keys.done))
		}
		b.holdBack()
		keys.done[0]()
		a.got(t, ok("1", "9", "room:lobby"))
		if got, want := b.refs(), []string{"0", "1", "2"}; !slices.Equal(got, want) {
			t.Errorf("the handler received %v, want %v", got, want)
		}
	})
}
