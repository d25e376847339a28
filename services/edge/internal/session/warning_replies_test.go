package session_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// push sends a push of the first channel.
func (w *warned) push(ref string) {
	w.text(fmt.Sprintf(`["1",%q,%q,"save",{}]`, ref, warnedTopic))
	w.mesh.settle(w.client)
}

// completePush lets the handler reply to the push that it has, after the given events.
func (w *warned) completePush(events ...protocol.Event) {
	w.t.Helper()
	c, called := w.handler.next()
	if !called || c.push == nil {
		w.t.Fatal("the handler has no push")
	}
	c.push(protocol.PushResponse{Reply: &protocol.Reply{}, Pushes: events}, nil)
}

// okForAnyJoin is the reply that a client accepts whether or not it has joined again.
func okForAnyJoin(ref string) string {
	return fmt.Sprintf(`[null,%q,%q,"phx_reply",{"response":{},"status":"ok"}]`, ref, warnedTopic)
}

func TestWarningWaitsForPushes(t *testing.T) {
	testBeforeGap(t, "at the handler and in the queue", func(w *warned) {
		w.push("2")
		w.push("3")
		w.mesh.interrupt()
		pass(2 * time.Second)
		w.receives()

		w.completePush()
		w.got(w.t, ok("1", "2", warnedTopic))
		w.completePush()
		w.got(w.t, ok("1", "3", warnedTopic), gapError("1", warnedTopic))
	})

	testBeforeGap(t, "for one timeout after the first gap", func(w *warned) {
		w.push("0")
		for i := range int(namespace.DefaultTimeout / time.Second) {
			w.mesh.interrupt()
			w.push(fmt.Sprint(i + 1))
			w.completePush()
			w.got(w.t, ok("1", fmt.Sprint(i), warnedTopic))
			pass(time.Second)
		}
		w.got(w.t, gapError("1", warnedTopic))

		w.completePush()
		w.got(w.t, okForAnyJoin("5"))
	})

	testBeforeGap(t, "before it closes the socket", func(w *warned) {
		options := protocol.MountOptions{CloseOnError: true}
		w.mesh.reload(w.t, options, *w.mesh.deps.Namespaces.Of(warnedTopic))
		w.session.Reload(session.Change{})
		w.push("2")
		w.mesh.interrupt()

		w.completePush()
		w.got(w.t, ok("1", "2", warnedTopic), gapError("1", warnedTopic))
		if code, _ := w.state(); code != wsframe.CodeRestart {
			w.t.Errorf("got the close code %d, want 1012", code)
		}
	})

	t.Run("that are relayed", func(t *testing.T) {
		m := newMesh(t, session.DefaultLimits())
		c := m.client(1)
		c.text(`["1","1","room:1","phx_join",{}]`)
		m.settle(c)
		c.take()

		c.text(`["1","2","room:1","save",{}]`)
		c.pump()
		m.interrupt()
		c.got(t)

		p, _ := m.nextPublish()
		p.done(nil)
		c.got(t, ok("1", "2", warnedTopic), gapError("1", warnedTopic))
		c.hangUp()
	})
}

func TestRepliesAfterAWarningFitTheNextJoin(t *testing.T) {
	testWarned(t, "if the client has joined again", func(w *warned) {
		w.push("2")
		w.push("3")
		w.text(`["4","4","room:1","phx_join",{"u":"ada"}]`)
		w.mesh.settle(w.client)

		w.completePush(protocol.Event{Name: "saved"})
		w.got(w.t, `[null,null,"room:1","saved",{}]`, okForAnyJoin("2"))
		w.completePush()
		w.got(w.t, okForAnyJoin("3"))

		rejoin, _ := w.handler.next()
		rejoin.join(protocol.JoinResponse{}, nil)
		w.got(w.t, ok("4", "4", warnedTopic))
	})

	testWarned(t, "if the join cannot wait for a push", func(w *warned) {
		w.push("2")
		w.push("3")
		w.text(`["4","4","room:1","phx_join",{"u":"ada"}]`)
		w.mesh.settle(w.client)
		pass(5 * time.Second)

		w.completePush()
		const refused = `[null,"3","room:1","phx_reply",{"response":{"reason":"unavailable"},"status":"error"}]`
		w.got(w.t, okForAnyJoin("2"), refused)

		rejoin, _ := w.handler.next()
		rejoin.join(protocol.JoinResponse{}, nil)
	})

	testWarned(t, "if the client is too slow to keep its subscription", func(w *warned) {
		w.push("2")
		pass(6 * time.Second)
		w.receivesNothing()

		w.completePush()
		w.got(w.t, okForAnyJoin("2"))
	})

	testWarned(t, "but not after the end of its right", func(w *warned) {
		w.push("2")
		pass(6 * time.Second)
		w.mesh.disconnect("ada", warnedTopic)

		w.completePush(protocol.Event{Name: "secret"})
		w.got(w.t)
	})
}
