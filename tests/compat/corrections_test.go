//go:build e2e

package compat

import (
	"regexp"
	"testing"
)

// correction is a result that has changed on purpose, and that the option compatibility does not restore.
type correction struct {
	name          string
	since         releaseNumber // the first one with the new result
	request       string        // these three are regular expressions
	before, after string
}

var corrections = []correction{
	{"a push waits for a handler that restarts, here for longer than its request", 3, `is down: Supabase push`, `^503$`, `^504$`},
	{"EventSource continues after status 429, at which it used to stop", 4, `rejects with 429: EventSource`, `^429$`, `^200$`},
	{"a handshake has the status 503 that its handler chose", 5, `rejects with 503: `, `^502$`, `^503$`},
	{"an empty list can be the reply to a join with a cursor", 5, `replies \[\]: `, `join crashed|^502$`, `"cursor"|^200$`},
	{"an empty list can be the reply to a Supabase join", 5, `replies \[\]: Supabase join`, `^403$`, `^202$`},
	{"a parameter that is not UTF-8 is the caller's fault", 5, `^GET /v1/history.*%ff`, `^500 `, `^400 .*UTF-8`},
}

// compare fails the test if a result differs from that of a release, unless a correction explains it.
func compare(t *testing.T, released, request, before, after string) {
	t.Helper()
	if before == after {
		return
	}
	matches := func(pattern, text string) bool { return regexp.MustCompile(pattern).MatchString(text) }
	earlier := releaseOf(t, released)
	for _, c := range corrections {
		if earlier < c.since && matches(c.request, request) && matches(c.before, before) && matches(c.after, after) {
			t.Logf("corrected after %v: %s", earlier, c.name)
			return
		}
	}
	t.Errorf("%.200s\n%v: %s\nnow: %s", request, earlier, before, after)
}

// like returns the line of a configuration with which the current programs behave like a release.
func like(t *testing.T, released string) string {
	t.Helper()
	if releaseOf(t, released) <= 3 {
		return "compatibility: 0.3\n"
	}
	return ""
}
