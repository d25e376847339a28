package main

import (
	"os"
	"regexp"
	"testing"
)

// unwatched has the metrics that need neither a panel nor an alert, each with the reason.
var unwatched = map[string]string{
	"skein_edge_presences":                 "each edge has a replica of skein_presence_presences",
	"skein_edge_presences_topics":          "each edge has a replica of skein_presence_topics",
	"skein_edge_presences_coalesced_total": "saved work, which needs no action",
	"skein_edge_uplink_buffered":           "skein_edge_uplink_queue_bytes has the size of the same queue",
	"skein_edge_uplink_deliveries_total":   "skein_router_deliveries_total counts the same messages",
	"skein_edge_uplink_topics":             "it equals skein_edge_topics",
	"skein_edge_uplink_view_routers":       "skein_router_view_routers and skein_edge_uplink_view_agreeing show the views",
	"skein_router_handler_waiting_bytes":   "skein_router_handler_waiting has the length of the same queue",
	"skein_router_pending_topics":          "skein_router_buffered_bytes has the size of the same buffer",
	"skein_router_registrations_total":     "it follows from joins and changes of owners, which have panels",
	"skein_fleet_connections":              "it is the sum of the connections of edges, for autoscalers",
	"skein_fleet_edges":                    "the metric up of Prometheus counts the edges",
	"skein_presence_watchers":              "it counts open dashboards and commands of operators",
	"skein_rebalance_weight_percent":       "skein_edge_weight_percent has the same weights",

	"skein_router_handler_results_dropped_total": "doctor and the dashboard report it, and timeouts have a panel",
	"skein_router_ordered_refused_total":         "the log and doctor report refused messages, and so does the response",
	"skein_process_pauses_total":                 "doctor and the dashboard report the pauses that had an effect",
	"skein_process_paused_seconds_total":         "doctor and the dashboard report the duration of these pauses",
}

func TestEveryMetricHasAPanelOrAnAlertOrAReason(t *testing.T) {
	all, err := find(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	watched := map[string]bool{}
	for _, file := range []string{"dashboard.json", "rules.yaml"} {
		text, err := os.ReadFile("../../../deploy/observability/" + file)
		if err != nil {
			t.Fatal(err)
		}
		text = regexp.MustCompile(`(?m)^ *#.*$`).ReplaceAll(text, nil) // a comment watches nothing
		for _, name := range regexp.MustCompile(`\b(skein_\w+?)(?:_bucket)?\b`).FindAllSubmatch(text, -1) {
			watched[string(name[1])] = true
		}
	}
	exists := map[string]bool{}
	for _, m := range all {
		exists[m.name] = true
		if reason := unwatched[m.name]; watched[m.name] == (reason != "") {
			t.Errorf("%s needs either a panel or an alert in deploy/observability, or a reason in this file; it has the reason %q", m.name, reason)
		}
	}
	for name := range watched {
		if !exists[name] {
			t.Errorf("deploy/observability uses %s, which no program creates", name)
		}
	}
	for name := range unwatched {
		if !exists[name] {
			t.Errorf("%s has a reason, but no program creates it", name)
		}
	}
}
