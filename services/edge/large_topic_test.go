package edge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/queue"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/drain"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
)

// silentMember is a subscriber that only receives broadcasts.
type silentMember struct{ hub.Subscription }

func (*silentMember) Subscribed(error)                 {}
func (*silentMember) Deliver(*hub.Message)             {}
func (*silentMember) Failed()                          {}
func (*silentMember) Missed()                          {}
func (*silentMember) Excludes(*channel.Broadcast) bool { return false }
func (*silentMember) Excluded(channel.Position)        {}
func (*silentMember) Reached(channel.Position)         {}

type noRouters struct{}

func (noRouters) Subscribe(string)   {}
func (noRouters) Unsubscribe(string) {}

// withBacklog returns a part of an edge whose topic "room:1" needs some seconds for its backlog.
func withBacklog(t *testing.T, seconds int) *Edge {
	t.Helper()
	h, err := hub.New(noRouters{}, nil, noop.Meter{})
	if err != nil {
		t.Fatal(err)
	}
	h.AwaitWriters = func() { time.Sleep(time.Second) } // virtual time
	for range 2000 {
		h.Join("room:1", &silentMember{})
	}
	h.Confirm("room:1", nil)

	payload := fmt.Appendf(nil, "%q", strings.Repeat("x", queue.ProgressStep))
	for range seconds {
		h.Deliver(channel.Broadcast{Topic: "room:1", Event: "e", Payload: payload})
	}
	return &Edge{hub: h, clients: newClients(), deps: Deps{Telemetry: telemetry.Nop()}}
}

func TestCloseWaitsOnlyForItsOwnTopics(t *testing.T) {
	const all = 2 * time.Second
	for topic, want := range map[string]time.Duration{"room:1": all, "room:*": all, "room:": 0, "room:7:*": 0} {
		testkit.Bubble(t, func(t *testing.T) {
			e, began := withBacklog(t, 2), time.Now()
			calls{e}.awaitLastMessages(t.Context(), &meshv1.Disconnect{Topic: topic})
			if took := time.Since(began); took != want {
				t.Errorf("the close of %s has waited %s, want %s", topic, took, want)
			}
			time.Sleep(time.Minute) // virtual time
		})
	}
}

func TestSingleServerDeliversItsBacklogsBeforeItDisconnects(t *testing.T) {
	for seconds, want := range map[int]time.Duration{2: 2 * time.Second, 50: 5 * time.Second} {
		testkit.Bubble(t, func(t *testing.T) {
			e, began := withBacklog(t, seconds), time.Now()
			e.settings.Store(&settings{draining: drain.Config{Deadline: 5 * time.Second}})
			close(e.clients.served)

			e.disconnectAll()
			if took := time.Since(began); took != want {
				t.Errorf("with a backlog of %d s, the stop has waited %s, want %s", seconds, took, want)
			}
			time.Sleep(time.Minute) // virtual time
		})
	}
}
