package presence

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

// notes is a port that records messages in short form.
type notes struct {
	sent  []string
	taken uint64
}

func (n *notes) progress() (sent, taken uint64) { return uint64(len(n.sent)), n.taken }

func (n *notes) send(s *meshv1.TrackStep) {
	switch s := s.GetStep().(type) {
	case *meshv1.TrackStep_Announcing:
		n.sent = append(n.sent, "announcing")
	case *meshv1.TrackStep_Announced:
		n.sent = append(n.sent, "announced")
	case *meshv1.TrackStep_Change:
		c := s.Change
		n.sent = append(n.sent, fmt.Sprintf("%s watch=%d put=%d gone=%d moving=%d unwatch=%t release=%t", c.GetTopic(), c.GetWatch(),
			len(c.GetPut()), len(c.GetGone()), len(c.GetMoving()), c.GetUnwatch(), c.GetRelease()))
	}
}

func (n *notes) are(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(n.sent, want) {
		t.Errorf("sent %q, want %q", n.sent, want)
	}
	n.sent = nil
}

// nowhere is a channel that ignores all events.
type nowhere struct{ _ byte }

// Push implements [session.Watcher].
func (*nowhere) Push(string, []byte) {}

func TestAChannelWaitsWhileItsRequestIsOnItsWay(t *testing.T) {
	for name, end := range map[string]func(*core, *notes){
		"the owner has no list yet": func(_ *core, p *notes) { p.taken, _ = p.progress() },
		"the stream breaks":         func(c *core, p *notes) { c.detach("p", p) },
	} {
		now, c, p := time.Unix(1_700_000_000, 0), newCore(Default("a", 1)), &notes{}
		c.attach("p", p)
		c.adopt(ring.New(ring.Member{ID: "p", Incarnation: 1}))
		c.enter("room", &nowhere{}, 10, nil, now)

		_, later, sends := c.next(now.Add(time.Second))
		if sends {
			t.Errorf("%s: the channel gets a list before the owner has its request", name)
		}
		end(c, p)
		if update, _, _ := c.next(later); len(update.newcomers) != 1 {
			t.Errorf("%s: got %+v, want the list of this edge", name, update)
		}
	}
}

func TestMessagesToOwner(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	c := newCore(Default("a", 1))
	p, q := &notes{}, &notes{}
	c.attach("p", p)
	c.adopt(ring.New(ring.Member{ID: "p", Incarnation: 1}))
	p.are(t, "announced", "announcing", "announced")
	first, second := &nowhere{}, &nowhere{}
	c.enter("room", first, 10, who("ann"), now)
	c.enter("room", second, 10, nil, now)
	c.track("room", second, who("bob"))
	c.track("room", second, who("bob"))
	c.untrack("room", second)
	c.untrack("room", second)
	p.are(t,
		"room watch=1 put=1 gone=0 moving=0 unwatch=false release=false",
		"room watch=0 put=1 gone=0 moving=0 unwatch=false release=false",
		"room watch=0 put=1 gone=1 moving=0 unwatch=false release=false",
		"room watch=0 put=0 gone=1 moving=0 unwatch=false release=false")
	c.attach("q", q)
	c.adopt(ring.New(ring.Member{ID: "q", Incarnation: 1}))
	p.are(t, "announcing", "room watch=0 put=0 gone=0 moving=0 unwatch=false release=true", "announced")
	q.are(t, "announced", "announcing", "room watch=2 put=1 gone=0 moving=0 unwatch=false release=false", "announced")
	c.leave("room", first, true)
	c.leave("room", first, true)
	c.leave("room", second, true)
	c.leave("room", second, true)
	q.are(t,
		"room watch=0 put=0 gone=0 moving=1 unwatch=false release=false",
		"room watch=0 put=0 gone=0 moving=0 unwatch=true release=false")
	p.are(t)
	if len(c.topics)+len(c.agenda)+c.presences > 0 {
		t.Errorf("%d topics and %d rows are left", len(c.topics), c.presences)
	}
}

// TestLateUpdateIsIgnored sends an update from the previous owner of a topic.
func TestLateUpdateIsIgnored(t *testing.T) {
	c := newCore(Default("a", 1))
	c.attach("p", &notes{})
	c.adopt(ring.New(ring.Member{ID: "p", Incarnation: 1}))
	c.enter("room", &nowhere{}, 10, nil, time.Unix(1_700_000_000, 0))
	bob := []*presencev1.Presence{{Key: "bob", Ref: "b1", Meta: "{}"}}
	c.take(&meshv1.TrackUpdate{Topic: "room", Watch: 1, Reset_: true, Complete: true, Put: bob})
	c.attach("q", &notes{})
	c.adopt(ring.New(ring.Member{ID: "q", Incarnation: 1}))
	c.take(&meshv1.TrackUpdate{Topic: "room", Watch: 1, Gone: []string{"b1"}})
	c.take(&meshv1.TrackUpdate{Topic: "gone", Watch: 1, Put: bob})
	if c.topics["room"].presences["b1"] == nil || c.presences != 1 {
		t.Error("an update of the previous owner was applied")
	}
	// A state in two parts is applied when it is complete.
	c.take(&meshv1.TrackUpdate{Topic: "room", Watch: 2, Reset_: true})
	if c.presences != 1 {
		t.Error("an incomplete state was applied")
	}
	c.take(&meshv1.TrackUpdate{Topic: "room", Watch: 2, Complete: true})
	if c.presences != 0 {
		t.Error("a complete state was not applied")
	}
}

// Clients apply the joins of a diff first, so one that had the presence in both lists would remove it.
func TestPresenceThatReturnsWithinOneDiffStays(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	c := newCore(Default("a", 1))
	c.attach("p", &notes{})
	c.adopt(ring.New(ring.Member{ID: "p", Incarnation: 1}))
	c.enter("room", &nowhere{}, 10, nil, now)
	both := []*presencev1.Presence{{Key: "bob", Ref: "b1", Meta: "{}"}, {Key: "cy", Ref: "c1", Meta: "{}"}}
	c.take(&meshv1.TrackUpdate{Topic: "room", Watch: 1, Reset_: true, Complete: true, Put: both})
	if s, _, _ := c.next(now); len(s.list) != 2 {
		t.Fatalf("the state is %s", stateJSON(s.list))
	}
	c.take(&meshv1.TrackUpdate{Topic: "room", Watch: 1, Gone: []string{"b1", "c1"}})
	c.take(&meshv1.TrackUpdate{Topic: "room", Watch: 1, Put: both[:1]})
	s, _, _ := c.next(now.Add(time.Minute))
	const want = `{"joins":{"bob":{"metas":[{"phx_ref":"b1"}]}},"leaves":{"cy":{"metas":[{"phx_ref":"c1"}]}}}`
	if got := string(diffJSON(s.joins, s.leaves)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLargeTopicIsSentInParts(t *testing.T) {
	c := newCore(Default("a", 1))
	c.adopt(ring.New(ring.Member{ID: "p", Incarnation: 1}))
	for i := range 2*stepPresences + 1 {
		c.enter("room", &nowhere{}, 1000, who(fmt.Sprint(i)), time.Unix(1_700_000_000, 0))
	}
	var p notes
	c.attach("p", &p)
	part := fmt.Sprintf("put=%d gone=0 moving=0 unwatch=false release=false", stepPresences)
	p.are(t, "room watch=2 "+part, "room watch=0 "+part,
		"room watch=0 put=1 gone=0 moving=0 unwatch=false release=false", "announced")
}

// A list with a lot of metadata is too large to send it to each new client. Clients
// receive the number of presences until the list is short again.
func TestStatesAreBounded(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_700_000_000, 0)
	c := newCore(Default("a", 1))
	meta := `{"text":"` + strings.Repeat("x", 4000) + `"}`
	largest := 0
	shown := func() (s topicUpdate) {
		for {
			next, _, ok := c.next(now)
			if !ok {
				return s
			}
			s, largest = next, max(largest, len(stateJSON(next.list)), len(diffJSON(next.joins, next.leaves)))
		}
	}
	var all []*nowhere
	for i := range 160 {
		w := &nowhere{}
		all = append(all, w)
		c.enter("lobby", w, 1000, &localPresence{key: fmt.Sprint(i), meta: meta}, now)
		shown()
		now = now.Add(CountInterval)
	}
	c.enter("lobby", &nowhere{}, 1000, nil, now)
	if s := shown(); !s.counts || s.total != 160 || len(s.newcomers) != 1 {
		t.Errorf("the new client received a list of %d presences, want the number 160", len(s.list))
	}
	if largest > minStateBytes {
		t.Errorf("the largest message has %d bytes, want at most %d", largest, minStateBytes)
	}
	for _, w := range all[10:] {
		c.leave("lobby", w, false)
	}
	now = now.Add(CountInterval)
	if s := shown(); s.counts || len(s.list) != 10 {
		t.Errorf("%d presences are listed after 150 left, want 10", len(s.list))
	}
}

func TestConfig(t *testing.T) {
	if err := Default("a", 1).Validate(); err != nil {
		t.Error(err)
	}
	for _, bad := range []Config{
		{}, {ID: "a", Incarnation: 1}, {ID: "a", Incarnation: 1, QueueBytes: 1, Interval: -1}, {ID: "a", Incarnation: 1, QueueBytes: 1, StateWait: -1},
	} {
		if bad.Validate() == nil {
			t.Errorf("%+v is valid", bad)
		}
	}
}
