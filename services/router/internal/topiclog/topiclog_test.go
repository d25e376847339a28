package topiclog

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// crowd gives the first router logs of 100 KB, which need ten seconds on a link.
func crowd(f *fleet) map[string]channel.Position {
	cursors := map[string]channel.Position{}
	for i := range 2500 {
		cursors[strconv.Itoa(i)] = f.routers[0].publish(strconv.Itoa(i), "a", 0)
		f.routers[0].publish(strconv.Itoa(i), "b", 100_000)
	}
	f.rate = 5
	return cursors
}

func TestHandOverContinuesWhileItProgresses(t *testing.T) {
	for name, second := range map[string]int{"to one router": 1, "then to a third one": 2, "and back": 0} {
		f := newFleet(Config{Limits: all}, Config{Limits: all}, Config{Limits: all})
		cursors := crowd(f)
		f.moveTo(1)
		f.run(WaitTime + time.Second)
		equal(t, "idle in the middle", f.routers[0].Idle(), false)
		owner := f.moveTo(second)
		f.run(10 * time.Second)
		for topic, at := range cursors {
			if got := owner.after(topic, at); got != "b" {
				t.Fatalf("%s: topic %s: %s", name, topic, got)
			}
		}
	}
}

func TestTopicsInUseDoNotWaitForALongHandOver(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{Limits: all})
	cursors := crowd(f)
	owner := f.moveTo(1)
	last := f.routers[0].Transfer.out.to["1"].unsent[len(cursors)-1].topic
	equal(t, "ready", owner.Ready(last) || owner.Ready("new"), false)
	f.run(300 * time.Millisecond)
	equal(t, "the last topic", owner.after(last, cursors[last]), "b")
	equal(t, "a new topic is ready", owner.Ready("new"), true)
}

func TestStalledHandOverLeavesOneLog(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{Limits: all})
	at := f.routers[0].publish("t", "a", 0)
	f.rate = 0
	owner := f.moveTo(1)
	f.run(KeepTime)
	equal(t, "the previous owner", f.routers[0].Stats(), Stats{Epochs: 1, Lost: 1})
	equal(t, "meanwhile", owner.after("t", at), "waits")
	f.run(WaitTime - KeepTime)
	next := owner.publish("t", "b", 0)
	f.rate = 10
	f.run(time.Second)
	equal(t, "the first log after both met", owner.after("t", at), "lost")
	equal(t, "the second log", owner.after("t", next), "lost")
}

func TestNoCursorSurvivesAnOwnerWithOtherRules(t *testing.T) {
	shared := &store{}
	for name, c := range map[string]struct {
		first, second Config
		want          string
	}{
		"memory":             {Config{Limits: all}, Config{Limits: all}, "b"},
		"one store":          {Config{Limits: all, Store: shared}, Config{Limits: all, Store: shared}, "b"},
		"two stores":         {Config{Limits: all, Store: &store{}}, Config{Limits: all, Store: &store{}}, "lost"},
		"memory, then none":  {Config{Limits: all}, Config{}, "lost"},
		"memory, then store": {Config{Limits: all}, Config{Limits: all, Store: &store{}}, "lost"},
		"store, then none":   {Config{Limits: all, Store: &store{}}, Config{Store: &store{}}, "lost"},
		"store, then memory": {Config{Limits: all, Store: &store{}}, Config{Limits: all}, "lost"},
	} {
		f := newFleet(c.first, c.second)
		first := f.routers[0]
		first.publish("t", "a", 0)
		f.run(tick)
		at := first.outcome.Position
		second := f.moveTo(1)
		f.run(5 * tick)
		equal(t, name+": read at another router", first.after("t", at), "waits")
		equal(t, name+": logs in memory beside a store", c.second.Store != nil && second.Stats().Logs > 0, false)
		second.publish("t", "b", 0)
		f.moveTo(0)
		f.run(5 * tick)
		equal(t, name, first.after("t", at), c.want)
	}
}

func TestBypassIsReportedAgainOverTheNextLink(t *testing.T) {
	s := &store{}
	f := newFleet(Config{Limits: all, Store: s}, Config{})
	at, second := s.log("t").Last(), f.moveTo(1)
	first := second.config.Peers["0"]
	clear(second.config.Peers)
	f.run(time.Minute)
	second.publish("t", "a", 0)
	second.config.Peers["0"] = first
	second.Connected("0")
	owner := f.moveTo(0)
	f.run(5 * tick)
	equal(t, "the cursor", owner.after("t", at), "lost")
}

// proof implements [Sites].
type proof struct {
	Sites

	complete, adopts bool
}

func (p proof) Complete(string) bool { return p.complete }
func (p proof) Adopt(topic string) ([]*meshv1.Publish, bool) {
	return []*meshv1.Publish{message(topic, "older", 0), message(topic, "a", 0), message(topic, "b", 0)}, p.adopts
}

func TestHandOverNeedsProofFromOtherSites(t *testing.T) {
	for p, want := range map[proof]string{{complete: true, adopts: true}: "b", {complete: true}: "lost", {adopts: true}: "lost"} {
		f := newFleet(Config{Limits: all, Sites: p}, Config{Limits: all, Sites: p})
		at := f.routers[0].publish("t", "a", 0)
		owner := f.moveTo(1)
		f.run(time.Second)
		equal(t, fmt.Sprint(p), owner.after("t", at), want)
	}
}

func TestGapOfTheNewOwnerEndsTheLogsOfThatHandOver(t *testing.T) {
	forgetful := proof{complete: true, adopts: true}
	f := newFleet(Config{Limits: all, Sites: forgetful}, Config{Limits: all, Sites: forgetful})
	at := f.routers[0].publish("t", "a", 0)
	other := f.routers[0].publish("other", "a", 0)
	owner := f.moveTo(1)
	owner.Interrupt(ring.Group("t"))
	f.run(time.Second)
	equal(t, "the group with the gap", owner.after("t", at), "lost")
	equal(t, "another group", owner.after("other", other), "b")

	at = owner.publish("t", "b", 0)
	f.moveTo(0)
	f.run(time.Second)
	f.moveTo(1)
	f.run(time.Second)
	equal(t, "a later hand-over", owner.after("t", at), "")
}

// Only the router that owned the topics in between knows of its gap, and the first one forwards nothing by then.
func TestSecondViewDoesNotHideAGapDuringALongHandOver(t *testing.T) {
	for name, c := range map[string]struct {
		last int
		want string
	}{
		"to a third router":      {2, "lost"},
		"back":                   {0, "lost"},
		"the same without a gap": {1, "b"},
	} {
		bridged := Config{Limits: all, Sites: quietSites{}}
		f := newFleet(bridged, bridged, bridged)
		cursors := crowd(f)
		f.rate = 2
		between := f.moveTo(1)
		f.run(6 * time.Second)

		unsent := f.routers[0].Transfer.out.to["1"].unsent
		topic := unsent[len(unsent)-1].topic
		if c.last != 1 {
			between.Interrupt(ring.Group(topic))
		}
		f.run(6 * time.Second)
		equal(t, name+": the log has not left", f.routers[0].Transfer.out.get(topic) != nil, true)

		owner := f.moveTo(c.last)
		f.run(30 * time.Second)
		equal(t, name, owner.after(topic, cursors[topic]), c.want)
	}
}

// quietSites implements [Sites] for a router that has had neither a gap nor a message in the last seconds.
type quietSites struct{ Sites }

func (quietSites) Complete(string) bool                   { return true }
func (quietSites) Adopt(string) ([]*meshv1.Publish, bool) { return nil, true }

func TestInterruptionBeginsLogsOnlyForSubscribers(t *testing.T) {
	f := newFleet(Config{Limits: all})
	r := f.routers[0]
	r.subscribed["t"] = true
	r.publish("unused", "a", 0)
	at := r.publish("t", "a", 0)
	r.Interrupt(ring.Group("t"))
	r.Interrupt(ring.Group("unused"))
	f.run(tick)
	equal(t, "logs", r.Stats().Logs, 1)
	equal(t, "the same epoch", r.announced["t"].Epoch == at.Epoch, false)
}

func TestMemoryLimitRemovesOldMessagesBeforePositions(t *testing.T) {
	const limit = 500_000
	f := newFleet(Config{Limits: all, MemoryBytes: limit})
	r := f.routers[0]
	var before, after []channel.Position
	for i := range 100 {
		before, after = append(before, r.publish(strconv.Itoa(i), "a", 0)), append(after, r.publish(strconv.Itoa(i), "b", 50_000))
		if f.run(tick); r.Stats().Bytes > limit {
			t.Fatalf("%+v", r.Stats())
		}
	}
	equal(t, "an old message", r.after("0", before[0]), "lost")
	equal(t, "an old position", r.after("0", after[0]), "")
	equal(t, "an old key", r.publish("0", "b", 0), after[0])
	equal(t, "a recent message", r.after("95", before[95]), "b")

	r.subscribed["1"] = true
	f.run(5 * time.Minute)
	for i := range 5000 { // reads alone begin logs
		r.after(fmt.Sprint("empty", i), channel.Position{})
	}
	f.run(tick)
	equal(t, "within the limit", r.Stats().Bytes <= limit, true)
	equal(t, "a position with subscribers", r.after("1", after[1]), "")
}

func TestBacklogWaitsInsteadOfEvictingOtherTopics(t *testing.T) {
	f := newFleet(Config{Limits: all, MemoryBytes: 500_000})
	r := f.routers[0]
	quiet := r.publish("quiet", "a", 0)
	r.publish("quiet", "b", 0)
	start, first := f.now, channel.Position{}
	for n := 0; n < 10_000; {
		m := message("bulk", strconv.Itoa(n), 0)
		m.Chain = 1
		r.Append(publish.Request{Publish: m, Group: ring.Group("bulk")})
		if n == 0 {
			first = r.outcome.Position
		}
		if r.outcome.Error == publish.Accepted {
			n++
			continue
		}
		equal(t, "the error", r.outcome.Error, publish.Overloaded)
		if f.now.Equal(start) {
			equal(t, "the oldest key", r.publish("bulk", "0", 0), first)
			f.run(time.Second)
			equal(t, "the other topic", r.after("quiet", quiet), "b")
		}
		f.run(time.Second)
		if f.now.Sub(start) > 3*time.Minute {
			t.Fatalf("only %d messages were accepted", n)
		}
	}
	f.run(tick)
	equal(t, "evicted messages", r.Stats().Evicted, 0)
}

func TestSubscribersKeepThePositionOfAQuietTopic(t *testing.T) {
	f := newFleet(Config{Limits: all})
	r := f.routers[0]
	r.subscribed["joined"] = true
	joined, left := r.publish("joined", "a", 0), r.publish("left", "a", 0)
	f.run(2 * history.PositionTTL)
	equal(t, "bytes", r.Stats().Bytes, topicBytes+len("joined"))
	clear(r.subscribed)
	f.run(time.Hour)
	equal(t, "with subscribers", r.after("joined", joined), "")
	equal(t, "without", r.after("left", left), "lost")
}

func TestMessageAboveTheLimitIsRefusedByName(t *testing.T) {
	for _, s := range []history.Store{nil, &store{}} {
		f := newFleet(Config{Limits: all, Store: s})
		r := f.routers[0]
		fits := int(usual.Bytes) - history.Size(message("t", "a", 0).GetBroadcast())
		r.publish("t", "a", fits)
		f.run(tick)
		start := channel.Position{Epoch: r.outcome.Position.Epoch}
		if r.publish("t", "b", fits+1); r.outcome.Error != publish.TooLarge || !strings.Contains(r.outcome.Reason, "history.bytes") {
			t.Errorf("%+v", r.outcome)
		}
		equal(t, "the log", r.after("t", start), "a")
	}
}

func TestErrorOfTheStoreReachesPublisherAndSubscribers(t *testing.T) {
	for err, uncertain := range map[error]bool{errors.New("no response"): true, refusalError{errors.New("OOM")}: false} {
		s := &store{err: err}
		f := newFleet(Config{Limits: all, Store: s})
		r := f.routers[0]
		r.publish("t", "a", 0)
		f.run(3 * time.Second)
		equal(t, "outcome", r.outcome, publish.Outcome{Error: publish.Unavailable, Uncertain: uncertain, Reason: "the history store failed: " + err.Error()})
		s.err = nil
		f.run(2 * roundInterval)
		equal(t, "doubt", slices.Contains(r.events, "doubt"), uncertain)
		equal(t, "announced", r.announced["t"].Offset, s.log("t").Last().Offset)
		equal(t, "buffered bytes", r.config.Budget.Used(), 0)
	}
}

func TestMessagesThatSkipTheStoreKeepTheirOrder(t *testing.T) {
	f := newFleet(Config{Limits: all, Store: &store{}})
	const events = "typing a b typing c"
	for event := range strings.FieldsSeq(events) {
		f.routers[0].publish("t", event, 0)
	}
	f.run(time.Second)
	equal(t, "deliveries", strings.Join(f.routers[0].events, " "), events)
	equal(t, "offset", f.routers[0].outcome.Position.Offset, 3)
}

func TestHeadsAreReadInPortionsAndThenHourly(t *testing.T) {
	const topics = 2000
	s := &store{}
	f := newFleet(Config{Limits: all, Store: s, Sites: proof{}})
	r := f.routers[0]
	for i := range topics {
		r.subscribed[strconv.Itoa(i)] = true
		r.Head(strconv.Itoa(i))
	}
	f.run(time.Second)
	equal(t, "heads", len(r.announced), topics)
	s.lasts = 0
	if f.run(refreshTime); s.peak > 2*maxHeadReads || s.lasts < topics*9/10 || s.lasts > topics {
		t.Errorf("%d calls at a time, %d in an idle hour", s.peak, s.lasts)
	}
}
