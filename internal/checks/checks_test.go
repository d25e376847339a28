package checks

import (
	"slices"
	"strings"
	"testing"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

func TestReleasedDoctorsFailForNoNote(t *testing.T) {
	notesOf070 := strings.Fields(`example-key loose-consent history-wait-unchecked step-refuses
handler-rejects-all handler-queues handler-saturated`)
	addedIn080 := strings.Fields("second-server weaker-rules limit-reached uneven-options")
	for _, c := range All() {
		sent := Row{&c}.Finding(Details{})
		name := sent.GetCheck()
		tolerated := slices.Contains(notesOf070, name) || slices.Contains(addedIn080, name) && Named(name).Apart
		if tolerated != c.Note {
			t.Errorf("%s is a note: %t; for released doctors: %t", c.Name, c.Note, tolerated)
		}
		if got := Of(sent); got != c {
			t.Errorf("got %+v, want %+v", got, c)
		}
	}
}

func TestANoteOfALaterReleaseIsANote(t *testing.T) {
	if got := Of(&adminv1.Finding{Check: "uneven-options", SpecificCheck: "later"}); !got.Note {
		t.Errorf("got %+v, want a note", got)
	}
}
