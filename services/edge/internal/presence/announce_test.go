package presence

import (
	"fmt"
	"maps"
	"math"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/occupancy"
	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// mirror is a port that keeps what an instance would know of the edge, and counts its work.
type mirror struct {
	topics map[string]int // with their presences
	work   *int
}

func (*mirror) progress() (sent, taken uint64) { return 0, 0 }

func (m *mirror) send(s *meshv1.TrackStep) {
	*m.work += len(s.GetOccupancies().GetItems())
	c := s.GetChange()
	if c == nil {
		return
	}

	*m.work += len(c.GetPut())
	m.topics[c.GetTopic()] += len(c.GetPut()) - len(c.GetGone())
	if c.GetRelease() || c.GetUnwatch() {
		delete(m.topics, c.GetTopic())
	}
}

func only(id string) ring.Ring { return ring.New(ring.Member{ID: id, Incarnation: 1}) }

// crowded returns a core with one user in each of many topics.
func crowded(size int) (*core, []*session.Channel) {
	c, channels := newCore(Default("a", 1)), make([]*session.Channel, size)
	c.occupancies = occupancies{now: time.Now, owner: c.ownerPort, keys: map[occupancy.Key]*occupied{}}
	for i := range channels {
		channels[i] = &session.Channel{Connection: uint64(i)}
		c.enter(fmt.Sprint(i), channels[i], 10, who("ann"), past)
		c.occupancies.add(occupancy.Key{Name: fmt.Sprint(i)})
	}
	return c, channels
}

// Clients come and go in each pause, in topics that the announcement has reached and in others.
func TestAnnouncementsPauseAndStayExact(t *testing.T) {
	for _, size := range []int{3_000, 30_000} {
		c, channels := crowded(size)
		work, longest, changed := 0, 0, 0
		c.pause = func() {
			longest = max(longest, work)
			for range 10 {
				c.leave(fmt.Sprint(changed), channels[changed], false)
				c.enter(fmt.Sprint(changed+1), &nowhere{}, 10, who("bob"), past)
				c.enter(fmt.Sprint("new", changed), &nowhere{}, 10, who("cy"), past)
				changed += 2
			}
			work = 0
		}

		p, q := &mirror{map[string]int{}, &work}, &mirror{map[string]int{}, &work}
		check := func(when string, owner, other *mirror) {
			longest, work = max(longest, work), 0
			want := map[string]int{}
			for name, topic := range c.topics {
				want[name] = topic.own
			}
			if !maps.Equal(owner.topics, want) || len(other.topics) > 0 || longest > 2*stepSize {
				t.Errorf("%s, the owner has %d topics, the other one %d, and a step had %d items, want %d, 0 and %d",
					when, len(owner.topics), len(other.topics), longest, len(want), 2*stepSize)
			}
		}

		c.adopt(only("p"))
		c.attach("p", p)
		check("after a new stream", p, q)

		c.attach("q", q)
		c.adopt(only("q"))
		check("after a new view", q, p)
	}
}

func TestFirstSearchPauses(t *testing.T) {
	for _, size := range []int{3_000, 30_000} {
		c, _ := crowded(size)
		indexed, longest := 0, 0
		c.pause = func() {
			longest = max(longest, c.index.byKey.Len()-indexed)
			indexed = c.index.byKey.Len()
		}

		c.searchable()
		c.pause()
		if indexed != size || longest > stepSize {
			t.Errorf("got %d entries, %d of them in one step, want %d and at most %d", indexed, longest, size, stepSize)
		}
	}
}

func TestQueueHasRoomForAnAnnouncement(t *testing.T) {
	for _, size := range []int{3_000, 30_000} {
		c, _ := crowded(size)
		c.cfg.QueueBytes = 1000
		s := &stream{core: c, out: queue.New(math.MaxInt, cost), kick: func(error) {}}

		c.adopt(only("p"))
		c.attach("p", s)
		if s.full {
			t.Errorf("the announcement of %d topics has ended the stream", size)
		}
	}
}

func TestChangesMergeWhileTheLastDiffIsDelivered(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	c, w := newCore(Default("a", 1)), &nowhere{}
	c.enter("room", w, 10, nil, now)
	c.next(now)

	c.setBacklogged("room", true)
	for _, key := range []string{"ann", "bob"} {
		c.track("room", w, who(key))
		now = now.Add(time.Minute)
		if s, _, ok := c.next(now); ok {
			t.Errorf("got %s during the backlog, want nothing", diffJSON(s.joins, s.leaves))
		}
	}

	c.setBacklogged("room", false)
	if s, _, _ := c.next(now); len(s.joins) != 1 || len(s.leaves) != 0 || s.joins[0].GetKey() != "bob" {
		t.Errorf("got %s, want only the join of bob", diffJSON(s.joins, s.leaves))
	}
}
