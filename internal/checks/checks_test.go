package checks

import (
	"slices"
	"strings"
	"testing"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

func TestTheDoctorOfTheLastReleaseFailsForNoNote(t *testing.T) {
	itsNotes := strings.Fields(`ambiguous-id claim-changes claim-missing clients-rejected doubtful-pattern
doubtful-response doubtful-secret example-key handler-drops-calls handler-queues handler-rejects-all
handler-results-dropped handler-saturated handler-sheds-load handler-slow
history-wait-unchecked ignored-key limit-reached moved-clients-away
no-group-chosen outbox-unread process-paused refetch-rounds second-server step-refuses telemetry-incomplete
uneven-options unlisted-edge unused-trigger-altered waiting-group-used
weaker-rules`)
	for _, c := range All() {
		sent := Row{&c}.Finding(Details{})
		if tolerated := slices.Contains(itsNotes, sent.GetCheck()); tolerated != c.Note {
			t.Errorf("%s is a note: %t; for the last release: %t", c.Name, c.Note, tolerated)
		}
		if got := Of(sent); got != c {
			t.Errorf("got %+v, want %+v", got, c)
		}
	}
}

func TestANoteUnderAnotherNameIsRecognized(t *testing.T) {
	if got := Of(&adminv1.Finding{Check: "example-key", SpecificCheck: "doubtful-secret"}); got.Name != "doubtful-secret" {
		t.Errorf("got %+v, want doubtful-secret", got)
	}
}

func TestANoteOfALaterReleaseIsANote(t *testing.T) {
	if got := Of(&adminv1.Finding{Check: "uneven-options", SpecificCheck: "later"}); !got.Note {
		t.Errorf("got %+v, want a note", got)
	}
}
