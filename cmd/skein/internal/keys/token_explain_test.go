package keys

import "testing"

func TestExplainedPatternsPointToAMisplacedStar(t *testing.T) {
	for pattern, want := range map[string]string{
		"room:*":      "room:*",
		"room:*:chat": "room:*:chat (a * is a wildcard only at the end)",
	} {
		if got := patterns([]string{pattern}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
