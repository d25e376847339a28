package phx_test

import (
	"testing"

	"github.com/skein-mesh/skein/pkg/phx"
)

func TestEveryCodeHasAnEnding(t *testing.T) {
	for e := range phx.ConnectionEndings {
		if got := phx.EndingOf(phx.Endings[e].Code); e != got && e != phx.EndedIdle {
			t.Errorf("code %d of %s returns %s", phx.Endings[e].Code, e, got)
		}
	}
	if got := phx.EndingOf(4000); got != phx.EndedInternal {
		t.Errorf("an unknown code returns %s", got)
	}
}
