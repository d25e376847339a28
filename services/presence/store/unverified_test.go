package store_test

import (
	"fmt"
	"slices"
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// unverified marks all presences of a change as chosen by their clients.
func unverified(c *meshv1.TrackChange) *meshv1.TrackChange {
	for _, p := range c.GetPut() {
		c.Unverified = append(c.Unverified, p.GetRef())
	}
	return c
}

func (w *world) reportsOnline(want ...string) {
	w.t.Helper()
	got, err := w.Online([]string{"ada", "bob", "cy", "dan"}, w.now)
	if err != nil || !slices.Equal(got, want) {
		w.t.Errorf("online are %q (%v), want %q", got, err, want)
	}
}

func TestUnverifiedKeyIsListedButNotOnline(t *testing.T) {
	w, e := newWorld(t, 2)
	a, b := e[0], e[1]
	b.reports(watch(1))
	a.reports(unverified(watch(1, "a1:ada", "a2:ada")))
	b.receives("state", "+a1:ada +a2:ada")
	w.reportsOnline()

	b.reports(put("b1:ada"))
	a.reports(&meshv1.TrackChange{Gone: []string{"a1"}})
	w.reportsOnline("ada")

	b.reports(&meshv1.TrackChange{Gone: []string{"b1"}})
	w.reportsOnline()

	a.reports(&meshv1.TrackChange{Moving: []string{"a2"}})
	w.reportsOnline()
}

func TestGuestDoesNotKeepAMovingUserOnline(t *testing.T) {
	w, e := newWorld(t, 2)
	e[0].reports(watch(1, "a1:ada"))
	e[0].reports(&meshv1.TrackChange{Moving: []string{"a1"}})
	w.reportsOnline("ada")

	e[1].reports(unverified(watch(1, "b1:ada")))
	w.reportsOnline()
}

func TestUnverifiedKeyIsNotOnlineInAnotherSite(t *testing.T) {
	sites, e := newSites(t, "eu", "us")
	var crowd []string // The state needs two parts.
	for i := range 600 {
		crowd = append(crowd, fmt.Sprintf("e%d:ada", i))
	}
	e[0].reports(watch(1, "b:bob"))
	e[0].reports(unverified(put(crowd...)))
	exchange(sites...)

	e[1].reports(watch(1))
	exchange(sites...)
	sites[1].reportsOnline("bob")

	e[0].reports(unverified(put("c:cy")))
	e[0].reports(put("d:dan"))
	exchange(sites...)
	sites[1].reportsOnline("bob", "dan")
	if n, _, _ := sites[1].Count("room", sites[1].now); n != 603 {
		t.Errorf("the other site lists %d presences, want 603", n)
	}
}
