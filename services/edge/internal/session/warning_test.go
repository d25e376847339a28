package session_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

const warnedTopic = "room:1"

// warned is a client whose channel has received the phx_error for a gap. Its handler has named the user ada, for an
// hour.
type warned struct {
	*client

	t       *testing.T
	mesh    *mesh
	handler *backend
	people  *people
}

func testWarned(t *testing.T, name string, test func(w *warned)) {
	t.Helper()
	testBeforeGap(t, name, func(w *warned) {
		w.mesh.interrupt()
		w.got(w.t, gapError("1", warnedTopic))
		test(w)
	})
}

// testBeforeGap is [testWarned] for a test that causes the gap itself.
func testBeforeGap(t *testing.T, name string, test func(w *warned)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		testkit.Bubble(t, func(t *testing.T) {
			w := &warned{t: t, handler: &backend{}, people: &people{}}
			deps := session.Deps{Backend: w.handler, Presence: w.people}
			w.mesh = newMeshOf(t, session.DefaultLimits(), deps, namespace.Namespace{
				Topics: "room:*", Join: namespace.JoinHandler, Push: namespace.PushHandler, Handler: "app",
				Presence: namespace.Presence{Key: "params.u"},
			})
			w.client = w.mesh.client(1)
			w.join("1").join(protocol.JoinResponse{User: "ada", Expires: time.Now().Add(time.Hour)}, nil)
			w.got(t, ok("1", "1", warnedTopic))
			test(w)

			w.hangUp()
			w.people.balanced(t)
			if n := w.mesh.hub.Stats().Subscribers; n != 0 {
				t.Errorf("%d subscribers are left", n)
			}
		})
	})
}

func (m *mesh) interrupt() { m.hub.Interrupt(func(string) bool { return true }, time.Time{}, false) }

func gapError(ref, topic string) string {
	return fmt.Sprintf(`[%q,%[1]q,%q,"phx_error",{"reason":"unavailable"}]`, ref, topic)
}

// join sends a join, and returns its call of the handler.
func (w *warned) join(ref string) call {
	w.t.Helper()
	w.text(fmt.Sprintf(`[%q,%[1]q,%q,"phx_join",{"u":"ada"}]`, ref, warnedTopic))
	w.mesh.settle(w.client)
	c, called := w.handler.next()
	if !called {
		w.t.Fatal("the handler was not called")
	}
	return c
}

// failJoin sends a join for which the handler is down.
func (w *warned) failJoin(ref string) {
	w.t.Helper()
	w.join(ref).join(protocol.JoinResponse{}, channel.ErrUnavailable)
	w.got(w.t, refusal(ref, ref, warnedTopic, "unavailable"))
}

// publish delivers a broadcast, and returns its frame.
func (w *warned) publish(event string) string {
	w.mesh.hub.Deliver(channel.Broadcast{Topic: warnedTopic, Event: event, Payload: []byte(`{}`)})
	return fmt.Sprintf(`[null,null,%q,%q,{}]`, warnedTopic, event)
}

func (w *warned) receives() {
	w.t.Helper()
	w.got(w.t, w.publish("next"))
}

func (w *warned) receivesNothing() {
	w.t.Helper()
	w.take()
	w.publish("secret")
	w.got(w.t)
}

func TestWarnedChannelMissesNothingFurther(t *testing.T) {
	testWarned(t, "until its next join takes over", func(w *warned) {
		w.receives()
		w.mesh.interrupt() // the client knows it already

		rejoin := w.join("2")
		during := w.publish("during")
		pass(time.Minute)
		rejoin.join(protocol.JoinResponse{}, nil)
		w.got(w.t, ok("2", "2", warnedTopic), during)

		pass(time.Minute)
		w.receives()
	})

	testWarned(t, "while its joins fail temporarily", func(w *warned) {
		for i, err := range []error{channel.ErrTimeout, channel.ErrUnavailable, channel.ErrOverloaded} {
			ref := fmt.Sprint(i + 2)
			rejoin := w.join(ref)
			during := w.publish("during")
			rejoin.join(protocol.JoinResponse{}, err)
			w.got(w.t, refusal(ref, ref, warnedTopic, err.Error()), during)

			pass(10 * time.Second) // the longest pause of phoenix.js
			w.receives()
		}
		// The failed channels only watch the list, so the user has one entry throughout.
		const watch, leave = "enter room:1", "leave room:1"
		w.people.told(w.t, `enter room:1 1000 ada {}`, watch, leave, watch, leave, watch)

		w.join("9").join(protocol.JoinResponse{}, nil)
		w.got(w.t, ok("9", "9", warnedTopic))
		w.people.told(w.t, leave, `enter room:1 1000 ada {}`, leave)
		if left := w.handler.ended(); len(left) != 1 {
			w.t.Errorf("the handler has received the leaves %q, want only that of the first join", left)
		}
	})

	testWarned(t, "while its join waits behind a slow push", func(w *warned) {
		w.text(`["1","2","room:1","slow",{}]`)
		w.text(`["3","3","room:1","phx_join",{"u":"ada"}]`)
		w.mesh.settle(w.client)
		pass(8 * time.Second)
		w.receives()

		push, _ := w.handler.next()
		push.push(protocol.PushResponse{}, nil)
		rejoin, _ := w.handler.next()
		rejoin.join(protocol.JoinResponse{}, nil)
		w.got(w.t, ok("3", "3", warnedTopic))
	})
}

func TestGapDuringAJoinFollowsItsReply(t *testing.T) {
	testWarned(t, "because the snapshot may be older", func(w *warned) {
		rejoin := w.join("2")
		w.mesh.interrupt()
		rejoin.join(protocol.JoinResponse{}, nil)
		w.got(w.t, ok("2", "2", warnedTopic), gapError("2", warnedTopic))
		w.receives()
	})
}

func TestWarnedChannelEnds(t *testing.T) {
	testWarned(t, "without a join", func(w *warned) {
		pass(4 * time.Second)
		w.receives()
		pass(time.Second)
		w.got(w.t)
		w.receivesNothing()
	})

	testWarned(t, "without a further join", func(w *warned) {
		w.failJoin("2")
		pass(15 * time.Second)
		w.receivesNothing()
	})

	for name, response := range map[string]struct {
		protocol.JoinResponse

		err error
	}{
		"if its handler rejects the join": {protocol.JoinResponse{
			Refused: true, Reply: protocol.Reply{Payload: text(`{"reason":"unavailable"}`)},
		}, nil},
		"if its handler crashes": {err: channel.ErrCrashed},
	} {
		testWarned(t, name, func(w *warned) {
			w.join("2").join(response.JoinResponse, response.err)
			w.receivesNothing()
		})
	}

	testWarned(t, "with its leave", func(w *warned) {
		w.failJoin("2")
		w.text(`["2","3","room:1","phx_leave",{}]`)
		w.mesh.settle(w.client)
		w.receivesNothing()
	})
}

func TestRightsOfAWarnedChannelEndAtOnce(t *testing.T) {
	causes := map[string]func(w *warned){
		"ban":         func(w *warned) { w.mesh.disconnect("ada", "") },
		"kick":        func(w *warned) { w.mesh.disconnect("ada", warnedTopic) },
		"kick of all": func(w *warned) { w.mesh.disconnect("", warnedTopic) },
		"reload": func(w *warned) {
			w.mesh.reload(w.t, protocol.MountOptions{}, namespace.Namespace{Topics: "other"})
			w.session.Reload(session.Change{})
		},
	}
	for name, end := range causes {
		testWarned(t, name+" before the join", func(w *warned) {
			end(w)
			w.receivesNothing()
		})
		testWarned(t, name+" after a failed join", func(w *warned) {
			w.failJoin("2")
			end(w)
			w.receivesNothing()
		})
		testWarned(t, name+" during the call", func(w *warned) {
			rejoin := w.join("2")
			end(w)
			rejoin.join(protocol.JoinResponse{}, channel.ErrTimeout)
			w.receivesNothing()
		})
		testWarned(t, name+" while the rejection is held", func(w *warned) {
			w.join("2").join(protocol.JoinResponse{}, queue.RefusalError{RetryAfter: 3 * time.Second})
			end(w)
			pass(3 * time.Second)
			w.receivesNothing()
		})
	}

	testWarned(t, "the old decision expires", func(w *warned) {
		rejoin := w.join("2")
		pass(time.Hour - time.Second)
		rejoin.join(protocol.JoinResponse{}, channel.ErrTimeout)
		w.take()
		w.receives()
		pass(time.Second)
		w.receivesNothing()
	})

	testWarned(t, "the old decision expires during the call", func(w *warned) {
		rejoin := w.join("2")
		pass(time.Hour)
		w.publish("secret")
		rejoin.join(protocol.JoinResponse{}, channel.ErrTimeout)
		w.got(w.t, refusal("2", "2", warnedTopic, "timeout"))
		w.receivesNothing()
	})

	testWarned(t, "a failed join cannot push", func(w *warned) {
		w.failJoin("2")
		w.text(`["2","3","room:1","e",{}]`)
		w.mesh.settle(w.client)
		w.got(w.t, `[null,"3","room:1","phx_reply",{"response":{"reason":"unmatched topic"},"status":"error"}]`)
	})
}

func TestKickClosesAWarnedChannelWhoseJoinFails(t *testing.T) {
	const closed = `["2","2","room:1","phx_close",{"reason":"removed"}]`

	testWarned(t, "during the call", func(w *warned) {
		rejoin := w.join("2")
		w.session.Disconnect("ada", warnedTopic, "removed")
		rejoin.join(protocol.JoinResponse{}, channel.ErrTimeout)
		w.got(w.t, ok("2", "2", warnedTopic), closed)
	})

	testWarned(t, "while the rejection is held", func(w *warned) {
		w.join("2").join(protocol.JoinResponse{}, queue.RefusalError{RetryAfter: 3 * time.Second})
		w.session.Disconnect("ada", warnedTopic, "removed")
		pass(3 * time.Second)
		w.got(w.t, ok("2", "2", warnedTopic), closed)
	})
}

func TestFailedJoinWithOtherClaimsKeepsNothing(t *testing.T) {
	for token, subscribers := range map[string]int64{"{'sub':'ada'}": 1, "{'sub':'bob'}": 0} {
		m, handler := gated(t, session.DefaultLimits())
		c := m.client(1)
		c.text(`["1","1","room:lobby","phx_join",{"token":"{'sub':'ada'}"}]`)
		m.settle(c)
		m.interrupt()

		c.text(fmt.Sprintf(`["2","2","room:lobby","phx_join",{"token":%q}]`, token))
		c.pump()
		rejoin, _ := handler.next()
		rejoin.join(protocol.JoinResponse{}, channel.ErrUnavailable)
		if got := m.hub.Stats().Subscribers; got != subscribers {
			t.Errorf("%s: got %d subscribers, want %d", token, got, subscribers)
		}
		c.hangUp()
	}
}

func TestWarnedSupabaseChannel(t *testing.T) {
	const join = `[%q,%[1]q,"realtime:r","phx_join",{"config":{"presence":{"key":"ada"}}}]`
	testkit.Bubble(t, func(t *testing.T) {
		p := &people{}
		m := supabase(t, p)
		c := m.client(1)
		c.text(fmt.Sprintf(join, "1"))
		c.text(`["1","2","realtime:r","presence",{"event":"track","payload":{"at":"desk"}}]`)
		m.settle(c)
		p.told(t, "enter realtime:r", `track realtime:r ada {"at":"desk"}`)

		m.interrupt()
		c.text(fmt.Sprintf(join, "3"))
		m.settle(c)
		p.told(t, "enter realtime:r", `track realtime:r ada {"at":"desk"}`, "leave realtime:r")

		// Some ports of the client join again only after a reconnect.
		m.interrupt()
		pass(4 * time.Second)
		if code, _ := c.state(); code != 0 {
			t.Errorf("the socket has closed with %d before the client could join again", code)
		}
		pass(time.Second)
		if code, _ := c.state(); code != wsframe.CodeRestart {
			t.Errorf("the socket has the close code %d, want 1012", code)
		}
		c.hangUp()
	})
}
