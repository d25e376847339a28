package overview

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

var start = time.Unix(1_800_000_000, 0).UTC()

// fleet returns an overview of three edges on different hosts, and two routers on the hosts
// of the first two.
func fleet(change func(*fleetv1.Overview)) *fleetv1.Overview {
	o := &fleetv1.Overview{Rebalancing: &fleetv1.RebalancingOverview{}}
	for i, id := range []string{"e1", "e2", "e3"} {
		o.Edges = append(o.Edges, &fleetv1.EdgeOverview{
			Id: id, Host: "10.0.3." + string(rune('6'+i)), State: fleetv1.EdgeState_EDGE_STATE_READY, Connections: 13_370, Target: 13_370,
		})
	}
	o.Routers = []*fleetv1.RouterOverview{{Id: "r1", Host: "10.0.3.6", State: "ready"}, {Id: "r3", Host: "10.0.3.7", State: "ready"}}
	change(o)
	return o
}

func found(level fleetv1.Level, check, subject, text string) *fleetv1.Problem {
	return &fleetv1.Problem{Check: check, Subject: subject, Level: level, Since: timestamppb.New(start), Text: text, Meaning: "Meaning of " + check + "."}
}

func TestHeadline(t *testing.T) {
	late := found(fleetv1.Level_LEVEL_TROUBLE, "edge-slow", "e2", "edge e2 delivers messages 1.9 s late: 1 % of them need at least this time")
	gone := found(fleetv1.Level_LEVEL_TROUBLE, "vanished-router", "r3", "router r3 at 10.0.3.7:5000 stopped responding at 03:07:12 UTC (reported by p1)")
	full := found(fleetv1.Level_LEVEL_TROUBLE, "edge-full", "e1", "edge e1 is full: it has 1875 connections and rejects new clients")
	option := found(fleetv1.Level_LEVEL_NOTICE, "option-warning", "token-keys", "token-keys: clients need no token")
	for name, c := range map[string]struct {
		change func(*fleetv1.Overview)
		events []*fleetv1.Event
		want   *fleetv1.Headline
	}{
		"well": {
			func(*fleetv1.Overview) {}, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_WELL, Title: "All is well", Detail: "40,110 clients are connected to 3 edges."},
		},
		"one client": {
			func(o *fleetv1.Overview) { o.Edges = o.GetEdges()[:1]; o.Edges[0].Connections = 1 }, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_WELL, Title: "All is well", Detail: "1 client is connected to 1 edge."},
		},
		"an edge without clients": {
			func(o *fleetv1.Overview) { o.Edges[0].Connections = 0 }, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_WELL, Title: "All is well", Detail: "26,740 clients are connected to 2 of 3 edges."},
		},
		"no clients": {
			func(o *fleetv1.Overview) { o.Edges = []*fleetv1.EdgeOverview{{Id: "e1"}, {Id: "e2"}} }, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_WELL, Title: "All is well", Detail: "No clients are connected."},
		},
		"empty": {
			func(o *fleetv1.Overview) { o.Edges = nil }, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_NOTICE, Title: "No edge has reported yet", Detail: "Start one with skein-edge --routers HOST:PORT. It appears here within a second."},
		},
		"a late edge": {
			func(o *fleetv1.Overview) { o.Edges[1].Late = true; o.Problems = []*fleetv1.Problem{late} }, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_TROUBLE, Title: "Edge e2 delivers messages 1.9 s late", Detail: "Meaning of edge-slow.", DrainEdge: "e2"},
		},
		"all edges are late": {
			func(o *fleetv1.Overview) {
				o.Edges[0].Late, o.Edges[1].Late, o.Edges[2].Late = true, true, true
				o.Problems = []*fleetv1.Problem{late}
			}, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_TROUBLE, Title: "Edge e2 delivers messages 1.9 s late", Detail: "Meaning of edge-slow."},
		},
		"a warning about the configuration": {
			func(o *fleetv1.Overview) {
				o.Problems = []*fleetv1.Problem{found(fleetv1.Level_LEVEL_NOTICE, "configuration", "feed", `namespace "feed:*": every client may join (reported by e1)`)}
			}, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_NOTICE, Title: `The settings of namespace "feed:*" need attention`, Detail: "Meaning of configuration."},
		},
		"a problem with its consequence": {
			func(o *fleetv1.Overview) {
				const text = "no load balancer reads the weights, so moved clients may reconnect to any edge; enable agent-check"
				o.Problems = []*fleetv1.Problem{found(fleetv1.Level_LEVEL_NOTICE, "weights", "balancers", text)}
			}, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_NOTICE, Title: "No load balancer reads the weights", Detail: "Meaning of weights."},
		},
		"a problem with its remedy": {
			func(o *fleetv1.Overview) {
				o.Problems = []*fleetv1.Problem{found(fleetv1.Level_LEVEL_NOTICE, "planner", "e1", "edge e1 is too old; update it")}
			}, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_NOTICE, Title: "Edge e1 is too old; update it", Detail: "Meaning of planner."},
		},
		"two problems on one host": {
			func(o *fleetv1.Overview) { o.Problems = []*fleetv1.Problem{late, gone} }, nil,
			&fleetv1.Headline{
				Level: fleetv1.Level_LEVEL_TROUBLE, Title: "Edge e2 delivers messages 1.9 s late, and router r3 vanished",
				Detail: "Both run on 10.0.3.7: look at this machine first. Meaning of edge-slow.", DrainEdge: "e2",
			},
		},
		"two vanished processes": {
			func(o *fleetv1.Overview) {
				o.Problems = []*fleetv1.Problem{gone, found(fleetv1.Level_LEVEL_TROUBLE, "vanished-edge", "e1", "edge e1 at 10.0.3.6:4000 stopped responding")}
			}, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_TROUBLE, Title: "Router r3 and edge e1 vanished", Detail: "Meaning of vanished-router."},
		},
		"three problems": {
			func(o *fleetv1.Overview) {
				o.Problems = []*fleetv1.Problem{gone, full, late, found(fleetv1.Level_LEVEL_NOTICE, "clock-skew", "r1", "x")}
			}, nil,
			&fleetv1.Headline{
				Level: fleetv1.Level_LEVEL_TROUBLE, Title: "Router r3 vanished, and edge e1 is full",
				Detail: "Meaning of vanished-router. 1 other problem is listed below.", DrainEdge: "e2",
			},
		},
		"two notices about options": {
			func(o *fleetv1.Overview) { o.Problems = []*fleetv1.Problem{option, option} }, nil,
			&fleetv1.Headline{
				Level: fleetv1.Level_LEVEL_NOTICE, Title: "The settings of token-keys need attention",
				Detail: "Meaning of option-warning. 1 other problem is listed below.",
			},
		},
		"a notice during a drain": {
			func(o *fleetv1.Overview) {
				o.Problems = []*fleetv1.Problem{option}
				o.Edges[0].State = fleetv1.EdgeState_EDGE_STATE_DRAINING
			},
			[]*fleetv1.Event{{Kind: "drain", Subject: "e1", Time: timestamppb.New(start)}},
			&fleetv1.Headline{
				Level: fleetv1.Level_LEVEL_MOVING, Title: "Edge e1 drains",
				Detail: "13,370 clients are still connected there, and will reconnect to other edges.",
			},
		},
		"a long problem": {
			func(o *fleetv1.Overview) {
				o.Problems = []*fleetv1.Problem{found(fleetv1.Level_LEVEL_TROUBLE, "long", "e1", strings.Repeat("very ", 50)), gone}
			}, nil,
			&fleetv1.Headline{
				Level: fleetv1.Level_LEVEL_TROUBLE, Title: "Very" + strings.Repeat(" very", 19) + "…",
				Detail: "Meaning of long. 1 other problem is listed below.",
			},
		},
		"paused": {
			func(o *fleetv1.Overview) {
				o.Problems = []*fleetv1.Problem{found(fleetv1.Level_LEVEL_NOTICE, "paused-rebalancing", "fleet", "rebalancing is paused by mira")}
			}, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_NOTICE, Title: "Rebalancing is paused by mira", Detail: "Meaning of paused-rebalancing."},
		},
		"a new edge": {
			func(o *fleetv1.Overview) {
				o.Edges[2].Connections = 0
				o.Rebalancing.Began, o.Rebalancing.Moved, o.Rebalancing.Predicted = timestamppb.New(start), 1200, 13_370
			},
			[]*fleetv1.Event{{Kind: "joined", Subject: "e3", Time: timestamppb.New(start)}},
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_MOVING, Title: "Edge e3 joined and receives clients", Detail: "1,200 of 13,370 clients have moved."},
		},
		"a drain": {
			func(o *fleetv1.Overview) { o.Edges[0].State = fleetv1.EdgeState_EDGE_STATE_DRAINING },
			[]*fleetv1.Event{{Kind: "drain", Subject: "e1", Time: timestamppb.New(start)}},
			&fleetv1.Headline{
				Level: fleetv1.Level_LEVEL_MOVING, Title: "Edge e1 drains",
				Detail: "13,370 clients are still connected there, and will reconnect to other edges.",
			},
		},
		"a rollout": {
			func(o *fleetv1.Overview) {
				o.Edges[0].Group = "blue"
				o.Rebalancing.Began = timestamppb.New(start)
				o.Rebalancing.Overrides = &fleetv1.Overrides{Rollout: &fleetv1.Rollout{From: "blue", To: "green"}}
				o.Rebalancing.Rollout = &fleetv1.RolloutState{Stage: fleetv1.RolloutStage_ROLLOUT_STAGE_RUNNING, From: "blue", To: "green", Left: 13_370}
			}, nil,
			&fleetv1.Headline{Level: fleetv1.Level_LEVEL_MOVING, Title: "Clients move from group blue to group green", Detail: "13,370 clients are still in group blue."},
		},
	} {
		o := fleet(c.change)
		got := headline(o, c.events)
		if got.GetLevel() != c.want.GetLevel() || got.GetTitle() != c.want.GetTitle() || got.GetDetail() != c.want.GetDetail() || got.GetDrainEdge() != c.want.GetDrainEdge() {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
		if since := got.GetSince(); (since == nil) != (got.GetLevel() == fleetv1.Level_LEVEL_WELL || name == "empty") {
			t.Errorf("%s: since %v", name, since)
		}
	}
}

func TestNumber(t *testing.T) {
	for n, want := range map[uint64]string{0: "0", 999: "999", 1000: "1,000", 40_112: "40,112", 1_002_003: "1,002,003"} {
		if got := number(n); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTheHeadlineOfOneServerNamesNoEdge(t *testing.T) {
	o := &fleetv1.Overview{Edges: []*fleetv1.EdgeOverview{{Connections: 2}}, Routers: []*fleetv1.RouterOverview{{}}}
	if got, want := headline(o, nil).GetDetail(), "2 clients are connected to Skein."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
