//go:build e2e

package observability

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestEveryPanelFollowsTheSelectedFleet(t *testing.T) {
	t.Parallel()
	selected := regexp.MustCompile(metricName.String() + `\{fleet=~"\$fleet"`)
	for title, list := range queries(t) {
		for _, query := range list {
			if others := used(selected.ReplaceAllString(query, "")); len(others) > 0 {
				t.Errorf("panel %q shows %q of all fleets", title, others)
			}
		}
	}

	if strings.Contains(string(file(t, "deploy", "observability", "dashboard.json")), "{{instance}}") {
		t.Error("a legend has an address instead of the name of a process")
	}
}

// scraped has two fleets that use the same address, a target without a fleet, and one whose target_info is dropped.
const scraped = `
tests:
  - interval: 1m
    input_series:
      - {series: 'skein_socket_connections{fleet="a", instance="x"}', values: "1"}
      - {series: 'target_info{fleet="a", instance="x", service_instance_id="e1"}', values: "1"}
      - {series: 'skein_socket_connections{fleet="b", instance="x"}', values: "2"}
      - {series: 'target_info{fleet="b", instance="x", service_instance_id="e2"}', values: "1"}
      - {series: 'skein_socket_connections{instance="y"}', values: "3"}
      - {series: 'target_info{instance="y", service_instance_id="e3", job="first"}', values: "1"}
      - {series: 'target_info{instance="y", service_instance_id="e3", job="second"}', values: "1"}
      - {series: 'skein_socket_connections{instance="z"}', values: "4"}
    promql_expr_test:
      - expr: %q
        exp_samples:
          - {labels: '{service_instance_id="e1"}', value: 1}
          - {labels: '{service_instance_id="e2"}', value: 2}
          - {labels: '{service_instance_id="e3"}', value: 3}
          - {labels: '{service_instance_id="z"}', value: 4}
      - expr: %q
        exp_samples:
          - {labels: '{service_instance_id="e2"}', value: 2}
`

func TestLegendsNameProcessesWithAnyScrapeConfiguration(t *testing.T) {
	t.Parallel()
	query := "sum by (service_instance_id) (" + queries(t)["Connections"][0] + ")"
	text := fmt.Sprintf(scraped, strings.ReplaceAll(query, "$fleet", ".*"), strings.ReplaceAll(query, "$fleet", "b"))

	out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", configFile(t, text)).CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
