package edge

import (
	"testing"
	"time"
)

func TestOnlyClientsThatMayHaveMissedADisconnectCheckTheirLogin(t *testing.T) {
	started := time.Now().Add(-time.Hour)
	a := newAdmission(Default(), 0, nil, started)
	a.disconnects.Add("banned", 0, "")

	for name, c := range map[string]struct {
		user string
		left time.Time
		want bool
	}{
		"the user was disconnected":      {"banned", time.Now(), true},
		"another user was disconnected":  {"ada", time.Now(), false},
		"the edge has started meanwhile": {"ada", started.Add(-time.Second), true},
	} {
		if got := a.mayHaveMissedDisconnect(c.user, c.left); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
