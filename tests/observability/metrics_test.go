//go:build e2e

package observability

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

var (
	metricName = regexp.MustCompile(`\b(?:skein|process|go)_[a-z0-9_]+`)
	seriesName = regexp.MustCompile(`(?m)^[a-z_][a-z0-9_]*`)
	topicLabel = regexp.MustCompile(`[{,](?:topic|skein_topic|user|user_id)="`)
)

// used returns the names of the metrics in a query.
func used(query string) []string { return metricName.FindAllString(query, -1) }

// queries returns the queries of the dashboard by panel title.
func queries(t *testing.T) map[string][]string {
	t.Helper()
	var dashboard struct {
		Panels []struct {
			ID          int
			Type, Title string
			Targets     []struct{ Expr string }
			GridPos     struct{ X, W int }
			Datasource  struct{ UID string }
			Description string
		}
	}
	if err := json.Unmarshal(file(t, "deploy", "observability", "dashboard.json"), &dashboard); err != nil {
		t.Fatal(err)
	}
	all := map[string][]string{}
	for _, p := range dashboard.Panels {
		if p.Type == "row" {
			continue
		}
		if p.Description == "" || len(p.Targets) == 0 || p.GridPos.X+p.GridPos.W > 24 || p.Datasource.UID != "${datasource}" {
			t.Errorf("panel %d, %q, is incomplete", p.ID, p.Title)
		}
		for _, target := range p.Targets {
			all[p.Title] = append(all[p.Title], target.Expr)
		}
	}
	if len(all) == 0 {
		t.Fatal("the dashboard has no queries")
	}
	return all
}

func TestPrometheusAcceptsTheQueriesOfThePanels(t *testing.T) {
	t.Parallel()
	text := "groups:\n- name: panels\n  rules:\n"
	for title, list := range queries(t) {
		for i, query := range list {
			text += fmt.Sprintf("  - {alert: %q, expr: %q}\n", fmt.Sprint(title, i), strings.ReplaceAll(query, "$__rate_interval", "1m"))
		}
	}
	if out, err := exec.Command("promtool", "check", "rules", configFile(t, text)).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// After a fleet has used most features, every metric of the dashboard and the alerts
// exists. No metric contains a topic or a user.
func TestUsedMetricsExist(t *testing.T) {
	t.Parallel()
	// The handler and Redis are unreachable. Failures are counted, too.
	config := filepath.Join(t.TempDir(), "skein.yaml")
	err := os.WriteFile(config, []byte(`
handler_calls: 1024
namespaces:
  - {topics: "ask:*", join: handler, push: relay, handler: "dns:///`+process.Addresses(t, 1)[0]+`"}
  - {topics: "*", join: open, push: relay}
history_store: redis://127.0.0.1:1
site: one
bridge: redis://127.0.0.1:1
`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	f := startFleet(t, "http://"+process.Addresses(t, 1)[0], config)
	b := open(t, f.edges[0], "room:1", "")
	b.send(t, "2", "hello")
	b.await(t, `"hello"`)
	client := browser{b.Conn, "ask:1"}
	client.send(t, "1", "phx_join")
	client.await(t, `"status":"error"`)
	var there []string
	for _, m := range f.all() {
		shown := m.get(t, "/metrics")
		there = append(there, seriesName.FindAllString(shown, -1)...)
		if !strings.Contains(shown, `target_info{service_instance_id="`+m.ID+`"`) {
			t.Errorf("%s does not export its id, which the legends show", m.ID)
		}
		if label := topicLabel.FindString(shown); label != "" {
			t.Errorf("%s has a metric with the forbidden label %s", m.ID, label)
		}
	}
	check := func(where, query string) {
		for _, name := range used(query) {
			if !absent.MatchString(name) && !slices.Contains(there, name) {
				t.Errorf("%s uses %s, which no process exports", where, name)
			}
		}
	}
	for title, list := range queries(t) {
		for _, query := range list {
			check("panel "+title, query)
		}
	}
	for _, r := range rules(t) {
		check("alert "+r.Alert, r.Expr)
	}
	process.Eventually(t, process.Patience, "all routers of each edge agree", func() bool {
		return agreeing.MatchString(f.edges[0].get(t, "/metrics"))
	})
}

// absent matches the metrics that need a feature or an event that the fleet of the test lacks.
// .ci/generate/metrics checks that the sources create them.
var absent = regexp.MustCompile(`^skein_(outbox_|tls_|token_|presence_(events|kubernetes)_|router_handler_tenant_calls$|rebalance_moves_total$|` +
	`(presence_)?refused_total$|presence_slow_streams_total$|cluster_seeds_failures_total$)`)

var agreeing = regexp.MustCompile(`(?m)^skein_edge_uplink_view_agreeing\{[^}]*\} 2$|^skein_edge_uplink_view_agreeing 2$`)
