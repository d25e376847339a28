package rebalance

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func counts(reason string, n uint64) []*fleetv1.ReasonCount {
	return []*fleetv1.ReasonCount{{Reason: reason, Count: n}}
}

// rejectedJoins is the activity of an edge that has rejected some joins of some connections.
func rejectedJoins(reason string, joins, connections uint64) *fleetv1.Activity {
	return &fleetv1.Activity{RejectedJoins: counts(reason, joins), RejectedJoiners: &connections}
}

func failedPushes(reason string, pushes, connections uint64) *fleetv1.Activity {
	return &fleetv1.Activity{FailedPushes: counts(reason, pushes), FailedPushers: counts(reason, connections)}
}

// judged returns the verdict after 20 of 100 clients have left blue. The reports are those of green, one after the
// other.
func judged(canary bool, reports ...*fleetv1.Edge) verdict {
	return judgedBeside(nil, nil, canary, reports...)
}

// judgedBeside is judged for a blue with an activity at the start, and another one afterwards.
func judgedBeside(before, after *fleetv1.Activity, canary bool, reports ...*fleetv1.Edge) verdict {
	look := func(seconds int, moved uint64, usual *fleetv1.Activity, report *fleetv1.Edge) snapshot {
		green := &fleetv1.Edge{Id: "g1", Incarnation: 1, Group: "green", UptimeMs: 60_000}
		proto.Merge(green, report)
		green.Connections = green.GetOpened() - green.GetOpenedForRejection()

		blue := &fleetv1.Edge{Id: "b1", Group: "blue", Opened: 100, Connections: 100 - moved, Moved: moved}
		blue.UptimeMs, blue.Activity = 60_000, usual
		return snapshot{at: time.Unix(int64(seconds), 0), edges: []*fleetv1.Edge{blue, green}}
	}

	stored := &fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green"}}
	v := newEvidence(stored, look(0, 0, before, reports[0]))
	for i, report := range reports[1:] {
		v.note(look(10+i, 20, after, report))
	}
	return v.verdict(canary)
}

func TestVerdictOfACanary(t *testing.T) {
	type edge = fleetv1.Edge
	sockets := func(reason string, n uint64) *fleetv1.Activity {
		return &fleetv1.Activity{RejectedSockets: counts(reason, n)}
	}
	joining := func(channels uint64, reason string, joins, connections uint64) []*edge {
		return []*edge{{}, {Opened: 20, Channels: channels, Activity: rejectedJoins(reason, joins, connections)}}
	}
	expired := func(n uint64) []*edge { return []*edge{{}, {Opened: 20, Activity: sockets("token_expired", n)}} }
	unmatched := rejectedJoins("join_unmatched", 20, 20)

	for name, c := range map[string]struct {
		reports          []*edge
		failed, arrivals bool
	}{
		"nobody returns":                {[]*edge{{}, {}}, false, false},
		"expired tokens":                {expired(90), true, true},
		"each token is fetched again":   {expired(40), false, true},
		"expired tokens in joins":       {joining(5, "join_unauthorized", 90, 15), true, true},
		"a wrong key for joins":         {joining(0, "join_unauthorized", 20, 20), true, false},
		"a handler rejects all joins":   {joining(0, "join_refused", 90, 20), true, false},
		"a handler has had a hiccup":    {joining(40, "join_refused", 60, 0), false, true},
		"one of two joins fails once":   {joining(20, "join_unmatched", 20, 20), true, true},
		"one of ten joins fails once":   {joining(180, "join_unmatched", 20, 20), true, true},
		"few clients lose a topic":      {joining(180, "join_unmatched", 5, 5), false, true},
		"one client repeats many joins": {joining(38, "join_refused", 900, 1), false, true},
		"a reason of a later release":   {joining(20, "unheard_of", 20, 20), true, true},
		"a wrong path":                  {[]*edge{{}, {Activity: sockets("path", 90)}}, true, false},
		"rejected clients get a socket": {
			[]*edge{{}, {Opened: 21, OpenedForRejection: 21, Activity: sockets("token_invalid", 20)}}, true, false,
		},
		"testers came earlier": {
			[]*edge{{Opened: 50, Channels: 50}, {Opened: 70, Channels: 50, Activity: unmatched}}, true, false,
		},
		"rejections came earlier": {
			[]*edge{{Activity: unmatched}, {Opened: 20, Channels: 20, Activity: unmatched}}, false, true,
		},
		"a restart resets the counters": {
			[]*edge{{}, {Activity: sockets("origin_refused", 90)}, {Incarnation: 2, UptimeMs: 1, Opened: 1}}, true, true,
		},
	} {
		if v := judged(true, c.reports...); v.failed() != c.failed || v.hasArrivals() != c.arrivals {
			t.Errorf("%s: got %+v, want failed %v and arrivals %v", name, v, c.failed, c.arrivals)
		}
	}
}

func TestClientsOfAnEarlierVerifyDoNotFailACanary(t *testing.T) {
	activity := rejectedJoins("join_refused", 4, 1)
	activity.Closed = counts("gone", 20)
	look := func(second int64, green *fleetv1.Edge) snapshot {
		green.Id, green.Group, green.UptimeMs = "g1", "green", 60_000
		return snapshot{at: time.Unix(second, 0), edges: []*fleetv1.Edge{green}}
	}

	stored := &fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green"}}
	v := newEvidence(stored, look(0, &fleetv1.Edge{Opened: 20, Connections: 20, Channels: 400}))
	v.note(look(1, &fleetv1.Edge{Opened: 20, Activity: &fleetv1.Activity{Closed: activity.GetClosed()}}))
	v.note(look(9, &fleetv1.Edge{Opened: 40, Connections: 20, Channels: 39, Activity: activity}))
	if got := v.verdict(true); got.failed() || !got.hasArrivals() || got.Channels != 39 {
		t.Errorf("got %+v, want a pass with 39 channels", got)
	}
}

func TestStreamsBesideEdgesThatDoNotCountThem(t *testing.T) {
	for name, c := range map[string]struct {
		accepted, stopped, rejections uint64
		failed                        bool
	}{
		"the usual streams, and three expired sockets": {12, 12, 42, false},
		"every stream": {0, 40, 40, true},
	} {
		before := &fleetv1.Activity{RejectedSockets: counts("token_expired", 60)}
		after := &fleetv1.Activity{RejectedSockets: counts("token_expired", 70)}
		green := &fleetv1.Edge{Opened: 40, Channels: 40, Activity: &fleetv1.Activity{
			RejectedSockets: counts("token_expired", c.rejections), AcceptedStreams: c.accepted, StoppedStreams: c.stopped,
		}}

		if v := judgedBeside(before, after, true, &fleetv1.Edge{}, green); v.failed() != c.failed {
			t.Errorf("%s: got %+v, want failed %v", name, v, c.failed)
		}
	}
}

func TestOneRuleJudgesWhatFollowsTheJoin(t *testing.T) {
	closes := func(reason string, n uint64) *fleetv1.Activity { return &fleetv1.Activity{Closed: counts(reason, n)} }
	full := &fleetv1.Activity{RefusedConnections: counts("full", 900)}

	for name, c := range map[string]struct {
		blue, green *fleetv1.Activity
		reason      string // empty for a pass
	}{
		"two clients of twenty":   {nil, closes("too_big", 2), ""},
		"six clients of twenty":   {nil, closes("too_big", 6), ""},
		"seven clients of twenty": {nil, closes("too_big", 7), "green closes or loses 7 of 20 connections"},
		"a reason without option": {nil, closes("internal", 20), "closes"},
		"blue closes far fewer":   {closes("too_big", 6), closes("too_big", 15), "closes"},
		"clients leave":           {nil, closes("client", 20), ""},
		"clients are moved":       {nil, closes("restart", 20), ""},
		"a short idle timeout":    {nil, closes("idle", 20), "closes"},
		"few pushes are denied":   {nil, failedPushes("push_denied", 500, 5), ""},
		"all pushes are denied":   {nil, failedPushes("push_denied", 20, 20), "fails the pushes of 20 of 20"},
		"blue delays them too":    {failedPushes("rate_limited", 600, 90), failedPushes("rate_limited", 30, 20), ""},
		"blue rejects joins too":  {rejectedJoins("join_refused", 90, 90), rejectedJoins("join_refused", 99, 20), ""},
		"blue rejects one client": {rejectedJoins("refused", 9000, 1), rejectedJoins("refused", 20, 20), "joins"},
	} {
		for _, canary := range []bool{true, false} {
			green := &fleetv1.Edge{Opened: 20, Channels: 20, Activity: c.green}
			v := judgedBeside(c.blue, c.blue, canary, &fleetv1.Edge{}, green)
			if v.failed() != (c.reason != "") || v.failed() && !strings.Contains(v.reason(), c.reason) {
				t.Errorf("%s: got %+v, want %q", name, v, c.reason)
			}
		}
	}

	if v := judged(true, &fleetv1.Edge{}, &fleetv1.Edge{Opened: 2, Activity: full}); !v.failed() {
		t.Errorf("a full machine: got %+v, want a failure", v)
	}
}

func TestEdgesOfTheLastReleaseCountOnlyRejections(t *testing.T) {
	old := func(joins uint64) *fleetv1.Activity {
		return &fleetv1.Activity{RejectedJoins: counts("join_refused", joins)}
	}
	all := rejectedJoins("join_refused", 60, 20)

	for name, c := range map[string]struct {
		before, after, green *fleetv1.Activity
		failed               bool
	}{
		"blue rejects nobody":                {nil, nil, all, true},
		"one client of blue repeats a join":  {old(120), old(121), all, true},
		"all clients of blue repeat a join":  {old(600), old(680), all, false},
		"blue has rejected each client once": {old(100), old(100), all, false},
		"an old green rejects everybody":     {nil, nil, old(60), true},
		"an old green rejects one client":    {nil, nil, old(4), false},
	} {
		green := &fleetv1.Edge{Opened: 20, Channels: 20, Activity: c.green}
		if v := judgedBeside(c.before, c.after, true, &fleetv1.Edge{}, green); v.failed() != c.failed {
			t.Errorf("%s: got %+v, want failed %v", name, v, c.failed)
		}
	}
}

// The manual names these numbers.
func TestSmallestFailures(t *testing.T) {
	for clients, least := range map[float64]float64{1: 1, 5: 4, 20: 7, 100: 20, 1_000_000: 100_826} {
		if newCheck(toStay, clients, least-1, 0).fails() || !newCheck(toStay, clients, least, 0).fails() {
			t.Errorf("want that %v of %v clients are the fewest that fail a check", least, clients)
		}
	}
}

func TestOnlyChannelsThatReturnAreADip(t *testing.T) {
	type sample struct{ accepted, open, channels float64 }
	for name, c := range map[string]struct {
		samples []sample
		lost    int64
	}{
		"all join again":            {[]sample{{20, 20, 40}, {20, 20, 0}, {20, 20, 40}}, 20},
		"those that are left do":    {[]sample{{20, 20, 40}, {20, 8, 0}, {20, 8, 16}}, 8},
		"a large client leaves":     {[]sample{{20, 20, 240}, {20, 19, 40}, {20, 19, 40}}, 0},
		"and another one arrives":   {[]sample{{20, 20, 240}, {20, 19, 40}, {21, 20, 240}}, 0},
		"late joins follow leavers": {[]sample{{20, 20, 20}, {20, 10, 10}, {20, 10, 20}}, 0},
	} {
		var d dips
		for _, s := range c.samples {
			d.note(tally{open: s.open, channels: s.channels, fresh: counters{accepted: s.accepted}})
		}
		if whole(d.lost) != c.lost {
			t.Errorf("%s: got %v lost clients, want %d", name, d.lost, c.lost)
		}
	}
}

func TestStoredVerdictKeepsToItsLimit(t *testing.T) {
	v := verdict{from: "blue", to: "green", Failures: slices.Repeat([]failure{{Kind: ofJoins, Count: 1}}, 99)}
	got := v.stored(&fleetv1.Rollout{From: "blue", To: "green"}, errors.New(strings.Repeat("𝄞", 900)))
	details := got.GetDetails()
	if proto.Size(got) > choice.MaxVerdict-20 || !strings.HasSuffix(details[len(details)-1], " more.") {
		t.Errorf("got %d bytes: %v", proto.Size(got), got)
	}
}

func TestPlainRolloutToleratesOneForgottenPage(t *testing.T) {
	for n, want := range map[uint64]bool{12: false, 21: true} {
		rejected := &fleetv1.Activity{RejectedSockets: counts("token_invalid", n)}
		v := judged(false, &fleetv1.Edge{}, &fleetv1.Edge{Activity: rejected})
		if v.failed() != want || !strings.Contains(v.details()[0], "with token_invalid") {
			t.Errorf("got %+v, want failed %v", v, want)
		}
	}
}

func TestSizesOfCanaries(t *testing.T) {
	for text, want := range map[string]uint64{
		"20": 20, "1": 1, "5000": 1000, "5%": 50, "5 %": 50, "1.1%": 11, "0.01%": 1, "99.99%": 1000,
	} {
		c, err := parseCanary(text)
		if err != nil {
			t.Fatal(err)
		}
		r := &fleetv1.Rollout{From: "blue", Canary: c}
		size(r, snapshot{edges: []*fleetv1.Edge{{Group: "blue", Connections: 1000}, {Connections: 7}}})
		if c.GetClients() != want {
			t.Errorf("%q: got %d clients, want %d", text, c.GetClients(), want)
		}
	}

	for _, text := range []string{
		"", "%", "0", "0%", "0.0%", "100%", "150%", "-1", "-5%", "0.5", "1e3", "NaN%", "5%%", "99999999999999999999",
	} {
		if c, err := parseCanary(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, c)
		}
	}
}

func FuzzCanary(f *testing.F) {
	for _, text := range []string{"20", "5%", "0.5 %", "100%", "-1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, err := parseCanary(text)
		isShare := c.GetPercent() > 0 && c.GetPercent() < 100
		if err == nil && isShare == (c.GetClients() > 0) {
			t.Errorf("%q is %v", text, c)
		}
	})
}
