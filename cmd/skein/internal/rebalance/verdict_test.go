package rebalance

import (
	"errors"
	"maps"
	"os"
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

// judged returns the verdict after 20 of 100 clients have left blue. The reports are those of green, one after the
// other.
func judged(canary bool, reports ...*fleetv1.Edge) verdict {
	return judgedBeside(nil, nil, canary, reports...)
}

// judgedBeside is judged for a blue with an activity, and for groups whose options differ.
func judgedBeside(usual *fleetv1.Activity, differing []string, canary bool, reports ...*fleetv1.Edge) verdict {
	look := func(seconds int, moved uint64, report *fleetv1.Edge) snapshot {
		green := &fleetv1.Edge{Id: "g1", Incarnation: 1, Group: "green", UptimeMs: 60_000}
		proto.Merge(green, report)
		blue := &fleetv1.Edge{Id: "b1", Group: "blue", Connections: 100 - moved, Moved: moved, UptimeMs: 60_000}
		blue.Activity = usual
		return snapshot{at: time.Unix(int64(seconds), 0), edges: []*fleetv1.Edge{blue, green}, differing: differing}
	}

	stored := &fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green"}}
	v := newEvidence(stored, look(0, 0, reports[0]))
	for i, report := range reports[1:] {
		v.note(look(10+i, 20, report))
	}
	return v.verdict(canary)
}

func TestVerdictOfACanary(t *testing.T) {
	type edge = fleetv1.Edge
	sockets := func(reason string, n uint64) *fleetv1.Activity {
		return &fleetv1.Activity{RejectedSockets: counts(reason, n)}
	}
	joins := func(reason, logged string, n uint64) *fleetv1.Activity {
		return &fleetv1.Activity{RejectedJoins: counts(reason, n), JoinRejections: counts(logged, n)}
	}
	unmatched := joins("join_unmatched", "unmatched topic", 20)

	for name, c := range map[string]struct {
		reports          []*edge
		failed, arrivals bool
	}{
		"nobody returns": {[]*edge{{}, {}}, false, false},
		"expired tokens": {[]*edge{{}, {Opened: 20, Activity: sockets("token_expired", 90)}}, false, true},
		"expired tokens in joins": {
			[]*edge{{}, {Opened: 20, Channels: 5, Activity: joins("join_unauthorized", "token expired", 90)}}, false, true,
		},
		"a wrong key for joins": {
			[]*edge{{}, {Opened: 20, Activity: joins("join_unauthorized", "token invalid", 20)}}, true, false,
		},
		"a handler rejects all joins": {
			[]*edge{{}, {Opened: 20, Activity: joins("join_refused", "refused by the handler", 90)}}, false, false,
		},
		"one of two joins fails once": {[]*edge{{}, {Opened: 20, Channels: 20, Activity: unmatched}}, true, true},
		"one of ten joins fails once": {[]*edge{{}, {Opened: 20, Channels: 180, Activity: unmatched}}, true, true},
		"few clients lose a topic": {
			[]*edge{{}, {Opened: 20, Channels: 180, Activity: joins("join_unmatched", "unmatched topic", 5)}}, false, true,
		},
		"a wrong path": {[]*edge{{}, {Activity: sockets("path", 90)}}, true, false},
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

func TestOneRuleJudgesWhatFollowsTheJoin(t *testing.T) {
	closes := func(reason string, n uint64) *fleetv1.Activity { return &fleetv1.Activity{Closed: counts(reason, n)} }
	denied := &fleetv1.Activity{FailedPushes: counts("push_denied", 5)}
	full := &fleetv1.Activity{RefusedConnections: counts("full", 90)}

	for name, c := range map[string]struct {
		blue, green *fleetv1.Activity
		differing   string
		reason      string // empty for a pass
	}{
		"a small frame":             {nil, closes("too_big", 2), "max_frame_size", "closes the connections"},
		"a small frame of a mount":  {nil, closes("too_big", 2), `mounts["/v2.ws"].max_frame_size`, "closes the"},
		"one client of twenty":      {nil, closes("too_big", 1), "max_frame_size", ""},
		"the same frame":            {nil, closes("too_big", 50), "idle_timeout", ""},
		"blue closes them too":      {closes("too_big", 60), closes("too_big", 15), "max_frame_size", ""},
		"blue closes far fewer":     {closes("too_big", 6), closes("too_big", 15), "max_frame_size", "closes the"},
		"clients leave":             {nil, closes("client", 50), "max_frame_size", ""},
		"a short idle timeout":      {nil, closes("idle", 20), "idle_timeout", "closes the connections"},
		"a rule for pushes":         {nil, denied, `namespaces["room:*"].push`, "fails the pushes"},
		"another rule of the topic": {nil, denied, `namespaces["room:*"].history.size`, ""},
		"too few connections":       {nil, full, "max_connections", "rejects its clients"},
		"a full machine":            {nil, full, "", ""},
	} {
		for _, canary := range []bool{true, false} {
			green := &fleetv1.Edge{Opened: 20, Channels: 20, Activity: c.green}
			v := judgedBeside(c.blue, strings.Fields(c.differing), canary, &fleetv1.Edge{}, green)
			if v.failed() != (c.reason != "") || v.failed() && !strings.Contains(v.reason(), c.reason) {
				t.Errorf("%s: got %+v, want %q", name, v, c.reason)
			}
		}
	}
}

func TestRaisedLimitFailsNoGroup(t *testing.T) {
	limited := func(n uint64) *fleetv1.Activity { return &fleetv1.Activity{FailedPushes: counts("rate_limited", n)} }
	denied := &fleetv1.Activity{FailedPushes: counts("push_denied", 30)}

	for name, c := range map[string]struct {
		blue, green *fleetv1.Activity
		failed      bool
	}{
		"blue delays more":   {limited(600), limited(30), false},
		"blue delays none":   {nil, limited(30), true},
		"a rule is no limit": {nil, denied, true},
	} {
		look := func(seconds int64, moved uint64, activity *fleetv1.Activity) snapshot {
			edges := []*fleetv1.Edge{
				{Id: "b1", Group: "blue", Moved: moved, UptimeMs: 60_000, Activity: c.blue},
				{Id: "g1", Group: "green", Opened: moved, Channels: moved, UptimeMs: 60_000, Activity: activity},
			}
			return snapshot{at: time.Unix(seconds, 0), edges: edges, differing: []string{"push", "pushes_per_second"}}
		}

		v := newEvidence(&fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green"}}, look(0, 0, nil))
		v.note(look(10, 20, c.green))
		for _, canary := range []bool{true, false} {
			if got := v.verdict(canary); got.failed() != c.failed {
				t.Errorf("%s: got %+v, want failed %v", name, got, c.failed)
			}
		}
	}
}

func TestPlainRolloutChangesNamespacesOnPurpose(t *testing.T) {
	for rejected, fails := range map[uint64]bool{20: false, 79: false, 80: true} {
		activity := &fleetv1.Activity{RejectedJoins: counts("join_unmatched", rejected)}
		v := judged(false, &fleetv1.Edge{}, &fleetv1.Edge{Opened: 20, Channels: 80, Activity: activity})
		if v.failed() != fails {
			t.Errorf("%d rejected joins beside 80 channels: got %+v, want failed %v", rejected, v, fails)
		}
	}

	if showsLate([]string{`namespaces["feed:*"]`}) || !showsLate([]string{`namespaces["feed:*"].push`}) {
		t.Error("want a longer watch for a changed rule, but none for a removed namespace")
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

func TestManualHasTheCauses(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/rollouts.md")
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range slices.Concat(slices.Collect(maps.Keys(rules)), slices.Collect(maps.Keys(limits))) {
		if !strings.Contains(string(page), "`"+c.reason+"`") {
			t.Errorf("docs/reference/rollouts.md lacks %s", c.reason)
		}
	}
}

func TestPlainRolloutToleratesOneForgottenPage(t *testing.T) {
	for n, want := range map[uint64]bool{12: false, 21: true} {
		rejected := &fleetv1.Activity{RejectedSockets: counts("token_invalid", n)}
		v := judged(false, &fleetv1.Edge{}, &fleetv1.Edge{Activity: rejected})
		if v.failed() != want || !strings.Contains(v.details()[0], "compare its token_secrets") {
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
