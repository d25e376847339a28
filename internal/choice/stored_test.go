package choice

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func storedOverrides(t *testing.T) map[string]*fleetv1.Overrides {
	t.Helper()
	text, err := os.ReadFile("testdata/overrides-0.12.0.txt")
	if err != nil {
		t.Fatal(err)
	}

	all := map[string]*fleetv1.Overrides{}
	for line := range strings.Lines(string(text)) {
		name, quoted, _ := strings.Cut(strings.TrimSpace(line), " ")
		if name == "#" {
			continue
		}

		encoded, err := strconv.Unquote(quoted)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		all[name] = &fleetv1.Overrides{}
		if err := proto.Unmarshal([]byte(encoded), all[name]); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	return all
}

// Ada has drained an edge, and has then started a rollout from blue to green.
func TestStoredOverridesImplyTheirChoice(t *testing.T) {
	all := storedOverrides(t)
	drain := &fleetv1.Drain{Edge: "spare-1", Incarnation: 7}
	for name, want := range map[string]struct {
		choice, waits string
		rate          float64
	}{
		"drained":    {"open", "", 0},
		"running":    {"abortable green", "blue", 50},
		"paused":     {"abortable green", "green", 50},
		"reversed":   {"abortable blue", "green", 50},
		"blue-gone":  {"settled green", "blue", 0},
		"green-gone": {"settled blue", "green", 0},
	} {
		o := all[name]
		if got := describe(Of(o)); got != want.choice {
			t.Errorf("%s: got the choice %q, want %q", name, got, want.choice)
		}
		for _, group := range []string{Blue, Green} {
			if got := Waits(o, group); got != (group == want.waits) {
				t.Errorf("%s: %s waits: %t, but only %q should", name, group, got, want.waits)
			}
		}

		hasDrain := len(o.GetDrains()) == 1 && proto.Equal(o.GetDrains()[0], drain)
		if !hasDrain || o.GetRollout().GetRate() != want.rate || len(o.ProtoReflect().GetUnknown()) > 0 {
			t.Errorf("%s: got %v, want the drain, the rate %v and no unknown field", name, o, want.rate)
		}
	}
}
