package main

import (
	"strings"
	"testing"
)

const twoRules = `
groups:
  - rules:
      # The process is down.
      #
      # Restart it.
      - alert: Down
        # This remark is about the expression.
        expr: |
          up == 0
        for: 1m
        labels: {severity: page}

      # Add edges.
      - alert: Full
        expr: full > 0
        labels: {severity: ticket}
`

func TestEachRuleBecomesASectionWithItsComment(t *testing.T) {
	alerts, err := read(strings.NewReader(twoRules))
	if err != nil {
		t.Fatal(err)
	}
	var page strings.Builder
	write(&page, alerts)
	want := "## Down\n\nThe process is down.\n\nRestart it.\n\n" +
		"The alert has the severity `page`, and fires when this has been true for 1m:\n\n```promql\nup == 0\n```\n\n" +
		"## Full\n\nAdd edges.\n\n" +
		"The alert has the severity `ticket`, and fires as soon as this is true:\n\n```promql\nfull > 0\n```\n"
	if !strings.Contains(page.String(), want) {
		t.Errorf("the page lacks:\n%s\nIt is:\n%s", want, page.String())
	}
}

func TestARuleNeedsAdvice(t *testing.T) {
	_, err := read(strings.NewReader(strings.Replace(twoRules, "# Add edges.", "", 1)))
	if err == nil || !strings.Contains(err.Error(), "Full has no advice") {
		t.Errorf("got the error %v", err)
	}
}
