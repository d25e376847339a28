package channel_test

import (
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
)

// Processes of different releases must compute the same key.
func TestLatestKeyIsStable(t *testing.T) {
	if got := channel.LatestKey("board:1", "cursor", "ada"); got != 0xaac496544a64009a {
		t.Errorf("got %#x", got)
	}
}

func TestLatestKeyKeepsItsPartsApart(t *testing.T) {
	seen := map[uint64][3]string{}
	for _, p := range [][3]string{{"a", "b", "c"}, {"ab", "c", ""}, {"a", "bc", ""}, {"b", "a", "c"}, {"a", "b", ""}} {
		key := channel.LatestKey(p[0], p[1], p[2])
		if other, ok := seen[key]; ok {
			t.Errorf("%q and %q have the same key", p, other)
		}
		seen[key] = p
	}
}
