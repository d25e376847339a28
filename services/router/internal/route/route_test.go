package route

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// rig is the table of router "a" with a link to "b". It records what happens to each publish.
type rig struct {
	*Table
	publish.Link

	now     time.Time
	blocked bool // the log is not ready, and its appends do not end
	trace   []string
	keys    []string // of each forward and each order
}

func (r *rig) Forward(p *meshv1.Publish) bool {
	r.trace = append(r.trace, "forward:"+p.GetBroadcast().GetEvent())
	r.keys = append(r.keys, string(p.GetKey()))
	return true
}

func (r *rig) order(p publish.Request) {
	r.trace = append(r.trace, "order:"+p.GetBroadcast().GetEvent())
	r.keys = append(r.keys, string(p.GetKey()))
}

func newRig() *rig {
	r := &rig{now: time.Unix(1e9, 0)}
	r.Table = New(Config{
		Owners: ownership.NewOwners("a", nil), Peers: publish.Peers{"b": {Link: r}}, Budget: &publish.Budget{Limit: 1 << 20},
		Now: func() time.Time { return r.now }, Wake: func() {},
		HasHistory: func(string) bool { return true }, LogReady: func(string) bool { return !r.blocked },
		LogAppends: func(string) bool { return r.blocked },
		Trace:      func(b *meshv1.Broadcast, _ string) (*meshv1.Broadcast, func(publish.Outcome)) { return b, nil },
		Order:      r.order,
		Self:       func() ownership.State { return ownership.StateReady },
		Done: func(p publish.Request, o publish.Outcome) {
			r.trace = append(r.trace, map[bool]string{true: "ok:", false: "failed:"}[o.Error == publish.Accepted]+p.GetBroadcast().GetEvent()+o.Reason)
		},
	})
	r.LinkUp("b")
	return r
}

func (r *rig) play(step string) {
	switch verb, arg, _ := strings.Cut(step, ":"); verb {
	case "owner":
		r.c.Owners.Adopt(ring.New(ring.Member{ID: arg}), r.now)
	case "edge", "peer":
		p := &meshv1.Publish{Key: []byte(arg), Broadcast: &meshv1.Broadcast{Topic: "t", Event: arg}}
		r.Route(publish.Request{Publish: p, Peer: "b"}, verb == "peer")
	case "backend", "unstored": // without a key
		b := &meshv1.Broadcast{Topic: "t", Event: arg, SkipHistory: verb == "unstored"}
		r.Route(publish.Request{Publish: &meshv1.Publish{Broadcast: b}, Backend: true}, false)
	case "released":
		r.c.Owners.Released("b", ring.New(ring.Member{ID: arg}).Hash())
	case "block", "ready":
		r.blocked = verb == "block"
	case "cut":
		r.LinkDown("b")
	case "wait":
		r.now = r.now.Add(BufferTimeout)
		r.Expire(r.now)
	default:
		seq, _ := strconv.ParseUint(arg, 10, 64)
		r.Acknowledged(r.Take("b", r, seq), map[string]*meshv1.PublishAck{
			"ack": {}, "moved": {Error: publish.Unavailable}, "refuse": {Error: publish.Unavailable, Reason: "(OOM)"},
			"doubt": {Error: publish.Unavailable, Uncertain: true},
		}[verb])
	}
	r.Drain()
}

func TestPublishesKeepTheirOrderAndGetOneOutcome(t *testing.T) {
	for script, want := range map[string]string{
		"owner:a block edge:x edge:y ready":                 "order:x order:y",
		"owner:a block peer:x edge:y wait":                  "failed:x failed:y",
		"owner:b edge:x owner:a edge:y ack:1":               "forward:x ok:x order:y",
		"owner:b edge:x edge:y cut edge:z owner:a":          "forward:x forward:y order:x order:y order:z",
		"owner:b edge:x edge:y moved:1 moved:2 ack:3 ack:4": "forward:x forward:y forward:x forward:y ok:x ok:y",
		"owner:b edge:x refuse:1":                           "forward:x failed:x(OOM)",
		"owner:b peer:x owner:a":                            "order:x",
		"owner:a edge:x block owner:b edge:y wait":          "order:x failed:y",
		"owner:b peer:x wait":                               "failed:x",

		"owner:b edge:x edge:y owner:a edge:z moved:1 moved:2": "forward:x forward:y order:x order:y order:z",

		// A parked publish returns only to a peer that has caught up, not to one that is ahead.
		"owner:b peer:x released:b owner:a":            "failed:x",
		"owner:b released:b peer:x owner:a":            "order:x",
		"owner:b released:b peer:x released:a owner:a": "order:x",

		// Without a key, a publish is sent again only if that cannot cause a duplicate.
		"owner:b unstored:x owner:a moved:1": "forward:x order:x",
		"owner:b unstored:x owner:a doubt:1": "forward:x failed:x",
		"owner:b unstored:x moved:1":         "forward:x failed:x",
	} {
		r := newRig()
		for step := range strings.FieldsSeq(script) {
			r.play(step)
		}
		if got := strings.Join(r.trace, " "); got != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
		if !r.Idle() || r.Topics() != 0 || r.c.Budget.Used() != 0 {
			t.Errorf("%s: %d topics and %d bytes are left", script, r.Topics(), r.c.Budget.Used())
		}
	}
}

func TestRetriesAfterAFailureOfTheStoreBackOffTogether(t *testing.T) {
	r := newRig()
	for _, step := range []string{"owner:b", "edge:x", "edge:y"} {
		r.play(step)
	}
	var pauses []time.Duration
	for range 7 {
		failed, sent := r.now, len(r.trace)
		for _, seq := range []int{sent - 1, sent} {
			ack := &meshv1.PublishAck{Error: publish.Unavailable, Uncertain: true, Reason: "connection refused"}
			r.Acknowledged(r.Take("b", r, uint64(seq)), ack)
		}
		for len(r.trace) == sent {
			r.now = r.now.Add(10 * time.Millisecond)
			r.Drain()
		}
		if got := strings.Join(r.trace[sent:], " "); got != "forward:x forward:y" {
			t.Fatalf("got %q after %s, want both publishes in their order", got, r.now.Sub(failed))
		}
		pauses = append(pauses, r.now.Sub(failed))
	}
	if got, want := fmt.Sprint(pauses), "[20ms 20ms 40ms 80ms 160ms 250ms 250ms]"; got != want {
		t.Errorf("got the pauses %s, want %s", got, want)
	}
}

func TestAPublishThatMayBeRepeatedHasOneKeyOfItsOwn(t *testing.T) {
	for script, want := range map[string]string{ // equal numbers are equal keys, and 0 is none
		"owner:a backend:x":               "0",
		"owner:b backend:x backend:y":     "12",
		"owner:b backend:x moved:1 ack:2": "11",
		"owner:b backend:x cut owner:a":   "11",
		"owner:b cut backend:x owner:a":   "0",
		"owner:b unstored:x cut owner:a":  "0",
	} {
		r := newRig()
		for step := range strings.FieldsSeq(script) {
			r.play(step)
		}
		got, numbers := "", map[string]int{"": 0}
		for _, key := range r.keys {
			if _, known := numbers[key]; !known {
				numbers[key] = len(numbers)
			}
			got += strconv.Itoa(numbers[key])
		}
		if got != want {
			t.Errorf("%s: got the keys %s, want %s", script, got, want)
		}
	}
}
