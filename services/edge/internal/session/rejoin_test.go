package session_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

func TestOnlyAQuickRejoinReceivesItsListTwice(t *testing.T) {
	for name, c := range map[string]struct {
		topic string
		after time.Duration
		lists int
	}{
		"at once":              {"a", 0, 2},
		"after a join timeout": {"a", 10 * time.Second, 2},
		"much later":           {"a", time.Minute, 1},
		"another topic":        {"b", 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				p := &people{}
				m := newMeshOf(t, session.DefaultLimits(), session.Deps{Presence: p},
					namespace.Namespace{Topics: "*", Presence: namespace.Presence{Key: "params.u"}})
				a := m.client(1)
				a.text(`["1","1","a","phx_join",{"u":"ada"}]`)
				m.settle(a)
				a.text(`["1","2","a","phx_leave",{}]`)
				m.settle(a)
				a.take()

				pass(c.after)
				a.text(fmt.Sprintf(`["3","3",%q,"phx_join",{"u":"ada"}]`, c.topic))
				m.settle(a)
				a.got(t, ok("3", "3", c.topic))
				p.state()
				a.got(t, slices.Repeat([]string{fmt.Sprintf(`["3",null,%q,"presence_state",{}]`, c.topic)}, c.lists)...)
				a.hangUp()
			})
		})
	}
}

// gotLists checks how many presence lists the channel of a join receives.
func (w *warned) gotLists(joinRef string, n int) {
	w.t.Helper()
	w.take()
	w.people.state()
	list := fmt.Sprintf(`[%q,null,%q,"presence_state",{}]`, joinRef, warnedTopic)
	w.got(w.t, slices.Repeat([]string{list}, n)...)
}

func TestKeptDiffsLeaveNoGhostAfterAWarning(t *testing.T) {
	testWarned(t, "a rejoin that succeeds needs one list", func(w *warned) {
		w.join("2").join(protocol.JoinResponse{}, nil)
		w.gotLists("2", 1)
	})

	testWarned(t, "a channel that stands in has its own list", func(w *warned) {
		w.failJoin("2")
		w.gotLists("2", 1)
	})

	for name, endDiffs := range map[string]func(w *warned){
		"no join in time": func(*warned) { pass(5 * time.Second) },
		"a crashed join":  func(w *warned) { w.join("2").join(protocol.JoinResponse{}, channel.ErrCrashed) },
		"no second join in time": func(w *warned) {
			w.failJoin("2")
			pass(15 * time.Second)
		},
		"crashed joins for minutes": func(w *warned) {
			w.failJoin("2")
			for i := range 20 {
				w.join(fmt.Sprint("crash-", i)).join(protocol.JoinResponse{}, channel.ErrCrashed)
				pass(10 * time.Second)
			}
		},
	} {
		testWarned(t, "two lists follow "+name, func(w *warned) {
			endDiffs(w)
			pass(time.Second)
			w.join("9").join(protocol.JoinResponse{}, nil)
			w.gotLists("9", 2)
		})
	}
}
