package callout

import (
	"slices"
	"testing"

	"github.com/skein-mesh/skein/pkg/telemetry"
)

func TestFlushStandsInForFlushUntil(t *testing.T) {
	var got []string
	flush := func(routers []string, done func()) {
		got = routers
		done()
	}
	c, err := New(defaults(), Deps{Flush: flush, Log: telemetry.Nop().Log, Meter: telemetry.Nop().Meter})
	if err != nil {
		t.Fatal(err)
	}
	c.flush([]string{"r1"}, nil, func() { got = append(got, "done") })
	if want := []string{"r1", "done"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
