package presence_test

import (
	"testing"

	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/telemetry"
	"github.com/skein-mesh/skein/services/edge/presence"
)

func TestOccupantsExistOnlyWithAHandler(t *testing.T) {
	for handler, want := range map[string]bool{"": false, "app:1": true} {
		deps := presence.Deps{Events: namespace.BackendEvents{EventsHandler: handler}, Meter: telemetry.Nop().Meter}
		tracker, err := presence.New(presence.Default("e1", 1), deps)
		if err != nil {
			t.Fatal(err)
		}
		if got := tracker.Occupants() != nil; got != want {
			t.Errorf("with the handler %q: got %t, want %t", handler, got, want)
		}
	}
}
