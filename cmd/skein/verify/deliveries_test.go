package verify

import (
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// script describes a run with one publisher, one topic and one subscriber. Each letter is
// one step:
//
//	s  the next message is sent       a  ... and acknowledged
//	j  the channel is joined          l  the channel ends
//	h  a round begins                 w  as many rounds as make a missing message overdue
//	0 to 9  this message arrives
//	r  the channel is joined with recovered: true
type script string

func (s script) run(resume bool) Subscriber {
	return s.play(resume).result(0, strconv.Itoa, strconv.Itoa)
}

func (s script) play(resume bool) *deliveries {
	d := newDeliveries(1, 1, 1, resume)
	now := time.Now()
	for _, step := range s {
		switch step {
		case 's':
			d.send(0, 0)
		case 'a':
			d.acknowledge(0, 0, d.send(0, 0))
		case 'j', 'r':
			d.join(0, 0, step == 'r', now)
		case 'l':
			d.leave(0, 0, now)
		case 'h':
			d.round(0)
		case 'w':
			for range stalledRounds + 1 {
				d.round(0)
			}
		default:
			d.deliver(0, 0, 0, uint64(step-'0'), now)
		}
		now = now.Add(time.Second)
	}
	return d
}

func TestLostAndMissedMessages(t *testing.T) {
	for name, c := range map[string]struct {
		script                              script
		lost, missed, duplicated, reordered int
	}{
		"everything arrives":                      {script: "jaaa012"},
		"sent before the join":                    {script: "aajaa23"},
		"sent before the join, arrives":           {script: "aaj1aa23"},
		"a gap":                                   {script: "jaaa02", lost: 1},
		"the last message":                        {script: "jaaa01", lost: 1},
		"without an acknowledgement":              {script: "jasa02"},
		"without an acknowledgement, but arrives": {script: "jasa012"},
		"twice":                                 {script: "jaaa0112", duplicated: 1},
		"in another order":                      {script: "jaaa021", reordered: 1},
		"an unacknowledged message comes late":  {script: "jasa021"},
		"sent while the client reconnects":      {script: "jaa01laja3", missed: 1},
		"in flight when the channel ended":      {script: "jaaa0laja", missed: 3, lost: 1},
		"a gap before the channel ended":        {script: "jaaa02lj", lost: 1},
		"stalled before the channel ended":      {script: "jaaa0hwlj", lost: 2},
		"stalled for one round less":            {script: "jaaa0wlj", missed: 2},
		"stalled, and a later one is in flight": {script: "jaa0hwalj", lost: 1, missed: 1},
		"stalled for twice as long":             {script: "jaa0hawwlj", lost: 2},
		"stalled from the beginning":            {script: "ajahwlj", lost: 1},
		"stalled in the next channel":           {script: "jaa0ljahwlj", lost: 1, missed: 1},
		"rounds of an earlier channel":          {script: "jaa0wljahhhlj", missed: 2},
		"rounds before the acknowledgement":     {script: "ja0wwahlj", missed: 1},
		"far behind, but moving":                {script: "jaaaa0w1w2wlj", missed: 1},
		"moving again after a stall":            {script: "jaaa0hw1lj", missed: 1},
		"stalled, with a duplicate":             {script: "jaa0hw0lj", lost: 1, duplicated: 1},
		"arrives again in the next channel":     {script: "jaa01lj1a2"},
		"never joined":                          {script: "aaa"},
		"a number that was never sent":          {script: "ja0j5"},
	} {
		got := c.script.run(false)
		if got.Lost != c.lost || got.Missed != c.missed || got.Duplicated != c.duplicated || got.Reordered != c.reordered {
			t.Errorf("%s, %s: got %+v, want %d lost, %d missed, %d duplicated, %d reordered",
				name, c.script, got, c.lost, c.missed, c.duplicated, c.reordered)
		}
	}
}

func TestLostMessagesOfClientsThatResume(t *testing.T) {
	for name, c := range map[string]struct {
		script                                       script
		lost, missed, duplicated, reordered, seconds int
	}{
		"sent while the client reconnects":    {script: "raa01laara234", seconds: 6},
		"nothing is missing":                  {script: "raa01lr", seconds: 1},
		"a sent message is missing":           {script: "raa01laar3", lost: 1, seconds: 4},
		"the last message never arrives":      {script: "raa01laar2", lost: 1},
		"in flight when the channel ended":    {script: "raa0hwlra", lost: 2},
		"received again after the reconnect":  {script: "raa01lar12", duplicated: 1, seconds: 4},
		"received late":                       {script: "raaa02lr1", reordered: 1, seconds: 1},
		"reload":                              {script: "raa01laaja4", missed: 2, seconds: 3},
		"reload after a gap":                  {script: "raaa02lja3", missed: 1, seconds: 1},
		"reload, and received again":          {script: "raa01lj1a2", seconds: 1},
		"interrupted again during the replay": {script: "raa01laar2lr3", seconds: 7},
		"still interrupted":                   {script: "raa01laa", missed: 2},
	} {
		got := c.script.run(true)
		if got.Lost != c.lost || got.Missed != c.missed || got.Duplicated != c.duplicated || got.Reordered != c.reordered || got.CatchUp != float64(c.seconds) {
			t.Errorf("%s, %s: got %+v, want %d lost, %d missed, %d duplicated, %d reordered, complete after %d s",
				name, c.script, got, c.lost, c.missed, c.duplicated, c.reordered, c.seconds)
		}
	}
}

// While a channel stays joined, every difference between acknowledged and received
// messages is counted.
func TestResultOfAJoinedSubscriber(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const sent = 30
		acknowledged := rapid.SliceOfN(rapid.Bool(), sent, sent).Draw(t, "acknowledged")
		arrivals := rapid.SliceOfN(rapid.Uint64Range(0, sent-1), 0, 60).Draw(t, "arrivals")
		d := newDeliveries(1, 3, 1, false) // publisher 1 is the subscriber
		d.join(0, 0, false, time.Now())
		for n := range uint64(sent) {
			d.send(2, 0)
			if acknowledged[n] {
				d.acknowledge(2, 0, n)
			}
		}
		var want Subscriber
		seen, next := map[uint64]bool{}, uint64(0)
		for _, n := range arrivals {
			d.deliver(0, 2, 0, n, time.Now())
			switch {
			case seen[n]:
				want.Duplicated++
			case n < next && acknowledged[n]:
				want.Reordered++
			}
			seen[n], next = true, max(next, n+1)
		}
		for n := range uint64(sent) {
			if acknowledged[n] && !seen[n] {
				want.Lost++
			}
		}
		got := d.result(0, strconv.Itoa, strconv.Itoa)
		if got.Lost != want.Lost || got.Duplicated != want.Duplicated || got.Reordered != want.Reordered || got.Missed != 0 || got.Received != len(seen) {
			t.Fatalf("got %+v, want %+v with %d received", got, want, len(seen))
		}
	})
}

// The progress shows the same losses that the end of the channel would.
func TestMessagesOnTheirWayAreNotLostSoFar(t *testing.T) {
	for s, want := range map[script]int{"jaaa0w": 0, "jaaa0hw": 2, "jaaa02": 1, "jaaa02lj": 1, "jaaa02l": 1} {
		if got := s.play(false).soFar().lost; got != want {
			t.Errorf("%s: %d lost so far, want %d", s, got, want)
		}
	}
}

// With push: relay_others a client does not receive its own messages.
func TestOwnMessagesOnlyCountIfTheyArrive(t *testing.T) {
	for _, arrives := range []bool{false, true} {
		d := newDeliveries(1, 2, 1, false)
		d.join(0, 0, false, time.Now())
		for n := range uint64(3) {
			d.acknowledge(publisherOf(0), 0, d.send(publisherOf(0), 0))
			if arrives && n == 0 {
				d.deliver(0, publisherOf(0), 0, n, time.Now())
			}
		}
		want := 0
		if arrives {
			want = 2
		}
		d.round(0)
		if waits := d.round(0); waits != arrives {
			t.Errorf("own messages arrive: %v, the client waits for them: %v", arrives, waits)
		}
		if got := d.result(0, strconv.Itoa, strconv.Itoa); got.Lost != want {
			t.Errorf("own messages arrive: %v, lost %d, want %d", arrives, got.Lost, want)
		}
	}
}

func TestMessageOfAnUnknownPublisherIsIgnored(t *testing.T) {
	const topics = 2
	now := time.Now()
	d := newDeliveries(topics, 1, 1, false)
	for topic := range topics {
		d.join(0, topic, false, now)
		d.acknowledge(0, topic, d.send(0, topic))
	}

	for topic := range topics {
		for _, publisher := range []int{1, -1, 1000} {
			d.deliver(0, publisher, topic, 0, now)
		}
	}

	if got := d.result(0, strconv.Itoa, strconv.Itoa); got.Lost != topics {
		t.Errorf("got %+v, want one lost message in each topic", got)
	}
}
