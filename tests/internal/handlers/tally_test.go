//go:build e2e

package handlers

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
)

// tally counts observations, without the parts that differ between two runs of the same release.
type tally map[string]int

// varying matches these parts. The first group of each pattern stays.
var varying = []*regexp.Regexp{
	regexp.MustCompile(`(127\.)[\d.]+:\d+`),
	regexp.MustCompile(`(edge/)\w+/\d+`),
	regexp.MustCompile(`(?i)((?:webhook.(?:id|timestamp|signature)|x.side|x.peer): )[^"]+`),
	regexp.MustCompile(`(server_port="|server.port=int_value: ?)\d+`),
	// The clients have different texts for a broken connection, and Node's last GOAWAY can get lost.
	regexp.MustCompile(`(no response: )(?:net/http: [^:]+: )?(?:net/http: )?`),
	regexp.MustCompile(`(exceeded \d+ bytes)(?:; aborted)?`),
	regexp.MustCompile(`(no response: )\*(?:unexpected EOF|http2: server sent GOAWAY.*?NO_ERROR, debug=\\+"\\+")`),
	// A gRPC backend has the same deadline as the router, and either one can notice it first.
	regexp.MustCompile(`(DeadlineExceeded: \\+")(?:context deadline exceeded|stream terminated by RST_STREAM.*?CANCEL)`),
	regexp.MustCompile(`(: skein/)[^"]+`),
}

// leaving matches what belongs to leaves. Nobody waits for them, so they race with the end of the test.
var leaving = regexp.MustCompile(`(?i)leave`)

func (t tally) add(text string, n int) {
	for _, pattern := range varying {
		text = pattern.ReplaceAllString(text, "${1}*")
	}
	t[text] += n
}

// differences lists the observations whose numbers differ.
func differences(released, current tally) (all []string) {
	for text, want := range released {
		if got, found := current[text]; !found || got != want {
			all = append(all, fmt.Sprintf("%.1200s: %d in the release, now %d (found: %t)", text, want, got, found))
		}
	}
	for text, got := range current {
		if _, found := released[text]; !found && got > 0 {
			all = append(all, fmt.Sprintf("%.1200s: not in the release, now %d", text, got))
		}
	}
	slices.Sort(all)
	return all
}

func compare(t *testing.T, what string, both [2]tally) {
	t.Helper()
	t.Logf("compared %d kinds of %s", len(both[0]), what)
	if len(both[0]) == 0 {
		t.Errorf("the release has no %s", what)
	}
	for _, difference := range differences(both[0], both[1]) {
		t.Errorf("%s: %s", what, difference)
	}
}
