package hub_test

import (
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
)

func everyTopic(string) bool { return true }

func TestGapKeepsSubscribersWithoutACursor(t *testing.T) {
	h, mesh := newHub(t)
	l := listen(1)
	h.Join("t", l)
	h.Confirm("t", nil)
	mesh.take()

	h.Interrupt(everyTopic, time.Now(), true)
	h.Deliver(channel.Broadcast{Topic: "t", SkipHistory: true}) // the router has dropped broadcasts
	h.Deliver(broadcast())
	l.got(t, "joined", "missed", "missed", frame)
	if log := mesh.take(); len(log) > 0 {
		t.Errorf("the subscription has changed: %q", log)
	}
}

func TestWarningsAreSpreadAndDoNotPileUp(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, _ := newHub(t)
		last := listen(1)
		h.Join("t", last) // the hub begins with the newest member
		for range 10_000 {
			h.Join("t", listen(2))
		}
		h.Confirm("t", nil)
		synctest.Wait()

		for range 3 {
			h.Interrupt(everyTopic, time.Time{}, false)
		}
		time.Sleep(2 * time.Second) // virtual time
		synctest.Wait()
		last.got(t, "joined")

		time.Sleep(time.Minute) // virtual time
		synctest.Wait()
		last.got(t, "missed")
	})
}

// followed is a topic with a history, and with a subscriber of each kind. The test responds to its reads.
type followed struct {
	*hub.Hub

	stock, resuming *listener
	reads           []func(*hub.Page, error)
}

func (f *followed) Read(_ string, _ channel.Position, done func(*hub.Page, error)) {
	f.reads = append(f.reads, done)
}

func (f *followed) announce(epoch uint64) {
	time.Sleep(time.Second) // virtual time
	f.Deliver(channel.Broadcast{Topic: "t", Position: channel.Position{Epoch: epoch}})
}

func TestGapInATopicWithAHistory(t *testing.T) {
	for name, c := range map[string]struct {
		happens         func(f *followed, crashed time.Time)
		reads           int
		stock, resuming []string
	}{
		"the next owner continues it": {happens: func(f *followed, crashed time.Time) {
			f.announce(1)
			f.Interrupt(everyTopic, crashed, true)
		}},
		"the next owner begins another": {func(f *followed, crashed time.Time) {
			f.announce(101)
			f.reads[0](&hub.Page{Last: channel.Position{Epoch: 101}}, nil)
			f.Interrupt(everyTopic, crashed, true)
		}, 1, []string{"missed"}, []string{"failed"}},
		"its first position follows the crash": {func(f *followed, crashed time.Time) {
			f.Interrupt(everyTopic, crashed.Add(-time.Millisecond), true)
		}, 1, []string{"missed"}, nil},
		"a reload has removed it": {func(f *followed, crashed time.Time) {
			f.Interrupt(everyTopic, crashed, true)
			f.reads[0](nil, channel.ErrNoHistory)
		}, 1, []string{"missed"}, []string{"failed"}},
		"another follows a failed read": {func(f *followed, _ time.Time) {
			f.Interrupt(everyTopic, time.Time{}, false)
			f.reads[0](nil, channel.ErrUnavailable)
			f.announce(101)
		}, 1, []string{"missed", "missed"}, []string{"failed"}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				f := &followed{stock: listen(1), resuming: listen(2)}
				f.resuming.Resumes = true
				var err error
				f.Hub, err = hub.New(&interest{}, f, noop.Meter{})
				if err != nil {
					t.Fatal(err)
				}
				f.Join("t", f.stock)
				f.Join("t", f.resuming)
				f.Confirm("t", nil)
				f.announce(1)

				c.happens(f, time.Now())
				time.Sleep(time.Second) // virtual time
				synctest.Wait()
				f.Deliver(broadcast())
				f.stock.got(t, append(append([]string{"joined"}, c.stock...), frame)...)
				if c.resuming == nil {
					c.resuming = []string{frame}
				}
				f.resuming.got(t, append([]string{"joined"}, c.resuming...)...)
				if len(f.reads) != c.reads {
					t.Errorf("got %d reads, want %d", len(f.reads), c.reads)
				}
			})
		})
	}
}
