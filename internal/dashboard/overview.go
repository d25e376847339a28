package dashboard

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/wait"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

const (
	// staleAfter is the time without an overview after which the pages are notified. A
	// presence instance sends one every second.
	staleAfter = 3 * time.Second

	retryInterval = time.Second
)

// fields are the top-level fields of a message as JSON.
type fields map[string]json.RawMessage

// stale is the reason why there is no current overview.
type stale struct {
	Since  time.Time `json:"since"`
	Reason string    `json:"reason"`
}

// overview is the latest overview of the fleet.
type overview struct {
	mu         sync.Mutex // guards the fields below
	current    fields
	received   time.Time     // of current
	stale      *stale        // nil if current is up to date; immutable, because replies are encoded without mu
	checked    time.Time     // time of the last update or failure
	changed    chan struct{} // closed at the next update or failure; nil if nothing waits
	fullEvents int           // number of further events that contain all fields
}

// update stores an overview. It returns the changed fields, and the names of missing ones.
func (o *overview) update(next fields) (changed fields, removed []string) {
	o.mu.Lock()
	defer o.mu.Unlock()

	changed = fields{}
	for name, value := range next {
		if o.fullEvents > 0 || !bytes.Equal(value, o.current[name]) || name == "time" {
			changed[name] = value
		}
	}

	for name := range o.current {
		if next[name] == nil {
			removed = append(removed, name)
		}
	}
	slices.Sort(removed)

	o.fullEvents = max(o.fullEvents-1, 0)
	o.current = next
	o.received = time.Now()
	o.stale = nil
	o.notify()
	return changed, removed
}

// fail stores why there is no overview.
func (o *overview) fail(err error) stale {
	o.mu.Lock()
	defer o.mu.Unlock()

	since := o.received
	if o.stale != nil {
		since = o.stale.Since
	} else if since.IsZero() {
		since = time.Now()
	}

	o.stale = &stale{Since: since, Reason: reason(err)}
	o.notify()
	return *o.stale
}

func (o *overview) notify() {
	o.checked = time.Now()
	if o.changed != nil {
		close(o.changed)
		o.changed = nil
	}
}

// wait returns the overview for a new page, or the reason why there is none. The page misses the events between this
// call and the reply to its join. Therefore the next two events contain all fields, and not only the changed ones.
func (o *overview) wait(ctx context.Context) (fields, *stale) {
	for {
		o.mu.Lock()
		o.fullEvents = 2
		if time.Since(o.checked) < staleAfter {
			current, old := o.current, o.stale
			o.mu.Unlock()
			return current, old
		}

		if o.changed == nil {
			o.changed = make(chan struct{})
		}
		changed := o.changed
		o.mu.Unlock()

		select {
		case <-changed:
		case <-ctx.Done():
			return nil, &stale{time.Now(), "no presence instance responds"}
		}
	}
}

// watchFleet sends each overview to the pages until ctx ends.
func (d *Dashboard) watchFleet(ctx context.Context, to *feed) {
	for {
		err := d.receiveOverviews(ctx, to)
		if ctx.Err() != nil {
			return
		}
		outdated := to.overview.fail(err)
		d.topics.publish(to, "stale", outdated)
		if !wait.Sleep(ctx, retryInterval) {
			return
		}
	}
}

func (d *Dashboard) receiveOverviews(parent context.Context, to *feed) error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	timeout := time.AfterFunc(staleAfter, func() { cancel(fmt.Errorf("no overview for %s", staleAfter)) })
	defer timeout.Stop()

	conn, err := d.deps.Fleet.Presence(ctx)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // the stream has ended

	stream, err := fleetv1.NewOverviewServiceClient(conn).WatchOverview(ctx, &fleetv1.WatchOverviewRequest{})
	for err == nil {
		var resp *fleetv1.WatchOverviewResponse
		resp, err = stream.Recv()
		if err != nil {
			break
		}
		timeout.Reset(staleAfter)

		if d.deps.Revise != nil {
			d.deps.Revise(resp.GetOverview())
		}
		var next fields
		if next, err = fieldsOf(rounded(resp.GetOverview())); err != nil {
			return err
		}

		changed, removed := to.overview.update(next)
		d.topics.publish(to, "overview", struct {
			Changed fields   `json:"changed"`
			Removed []string `json:"removed,omitempty"`
		}{changed, removed})
	}

	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// joinFleet returns the reply to a new page.
func (d *Dashboard) joinFleet(ctx context.Context, joined *feed) (any, error) {
	reply := struct {
		Overview fields          `json:"overview"`
		Timeline json.RawMessage `json:"timeline,omitempty"`
		Stale    *stale          `json:"stale,omitempty"`
	}{}

	ctx, cancel := context.WithTimeout(ctx, fleetTimeout)
	defer cancel()
	reply.Overview, reply.Stale = joined.overview.wait(ctx)
	if reply.Overview == nil {
		reply.Overview = fields{}
	}
	if reply.Stale != nil {
		return reply, nil
	}

	resp, err := call(ctx, d.deps.Fleet.Presence, fleetv1.NewOverviewServiceClient, fleetv1.OverviewServiceClient.GetTimeline, &fleetv1.GetTimelineRequest{})
	if err != nil {
		return nil, err
	}
	reply.Timeline, err = protojson.Marshal(resp.GetTimeline())
	return reply, err
}

// rounded removes digits that no page shows, so that idle edges do not change every second.
func rounded(o *fleetv1.Overview) *fleetv1.Overview {
	round := func(v float64) float64 { return math.Round(v*100) / 100 }
	for _, e := range o.GetEdges() {
		e.Cpu = round(e.GetCpu())
		e.DeliveryP50Ms = round(e.GetDeliveryP50Ms())
		e.DeliveryP99Ms = round(e.GetDeliveryP99Ms())
	}
	return o
}

func fieldsOf(m proto.Message) (fields, error) {
	text, err := protojson.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode the overview: %w", err)
	}
	var all fields
	err = json.Unmarshal(text, &all)
	return all, err
}
