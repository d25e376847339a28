package cli

import (
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/steps"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

func TestDoctorNamesTheOutboxReaderIfNothingIsPublished(t *testing.T) {
	all := make([]steps.Summary, max(steps.Connect, steps.Join, steps.Push, steps.Publish, steps.Delivery)+1)
	all[steps.Connect].Add(&adminv1.Step{Worked: 1, HasWorked: true})
	all[steps.Join].Add(&adminv1.Step{Worked: 1, HasWorked: true})

	hint := firstUntried(all)
	if !strings.Contains(hint, "--database") {
		t.Errorf("the hint is %q; want it to name --database", hint)
	}
}
