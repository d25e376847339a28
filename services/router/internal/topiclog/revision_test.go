package topiclog

import (
	"strconv"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// manyLogs returns a fleet whose first router has more logs than a few steps reach, and a cursor before the message
// "b" of a topic that they reach last.
func manyLogs() (f *fleet, topic string, at channel.Position) {
	f = newFleet(Config{Limits: all}, Config{Limits: all}, Config{Limits: all})
	r := f.routers[0]
	for i := range 40_000 {
		name := strconv.Itoa(i)
		r.Head(name)
		if ring.Group(name) == ring.Groups-1 {
			topic = name
		}
	}

	at = r.publish(topic, "a", 0)
	r.publish(topic, "b", 0)
	return f, topic, at
}

func TestWantedLogDoesNotWaitForItsStep(t *testing.T) {
	f, topic, at := manyLogs()
	owner := f.moveTo(1)
	equal(t, "ready at once", owner.Ready(topic), false)

	// Only the query and its response travel, and no router ticks.
	for _, l := range append(f.links, f.links...) {
		for _, m := range l.queue {
			l.to.Handle(l.from, m)
		}
		l.queue = nil
	}
	equal(t, "the log", owner.after(topic, at), "b")
}

func TestLogThatReturnsDoesNotWaitForItsStep(t *testing.T) {
	f, topic, at := manyLogs()
	f.moveTo(1)
	owner := f.moveTo(0)
	equal(t, "the log", owner.after(topic, at), "b")
}

func TestLogThatReturnsBeforeItsStepNeedsProofFromOtherSites(t *testing.T) {
	f, topic, at := manyLogs()
	f.routers[0].config.Sites = proof{complete: true}
	f.moveTo(1)
	owner := f.moveTo(0)
	equal(t, "the log", owner.after(topic, at), "lost")
}

func TestLogThatReturnsAfterAStallHasEndedBeforeItsStep(t *testing.T) {
	f, topic, at := manyLogs()
	first := f.routers[0]
	f.moveTo(1)
	first.Tick(f.now)
	f.now = f.now.Add(KeepTime)
	first.Tick(f.now)

	f.moveTo(0)
	equal(t, "before the others have responded", first.after(topic, at), "waits")
	f.run(2 * WaitTime)
	equal(t, "afterwards", first.after(topic, at), "lost")
}

func TestListEndsALogBeforeItsStep(t *testing.T) {
	for name, note := range map[string]func(topic string) *meshv1.HistoryNote{
		"of topics": func(topic string) *meshv1.HistoryNote { return missedNote(0, topic) },
		"of groups": func(topic string) *meshv1.HistoryNote { return missedNote(ring.Group(topic), wholeGroup) },
	} {
		f, topic, at := manyLogs()
		owner := f.moveTo(1)
		f.routers[0].Handle("2", &meshv1.PeerRequest{HistoryNotes: []*meshv1.HistoryNote{note(topic)}})
		f.run(2 * time.Second)

		equal(t, name+": the empty log has moved", owner.memory.get(topic) != nil, true)
		equal(t, name+": the cursor", owner.after(topic, at), "lost")
	}
}

func TestOwnStepsLetNoHandOverTimeOut(t *testing.T) {
	f, topic, at := manyLogs()
	f.moveTo(1)
	owner := f.moveTo(0)

	for !owner.Idle() {
		f.now = f.now.Add(KeepTime / 2)
		owner.Tick(f.now)
	}
	equal(t, "lost", owner.Stats().Lost, 0)
	equal(t, "the log", owner.after(topic, at), "b")
}

func TestRouterWaitsWhileAPeerHandsOverToAnotherOne(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{Limits: all}, Config{Limits: all})
	crowd(f)
	f.moveTo(1)
	third := f.routers[2].Transfer.in

	f.run(2 * WaitTime)
	equal(t, "converged during the transfer", third.converged, false)
	f.run(WaitTime)
	equal(t, "converged after it", third.converged, true)
}
