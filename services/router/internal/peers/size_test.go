package peers

import (
	"strconv"
	"testing"

	"google.golang.org/protobuf/proto"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// A batch is one step of the receiver, and ends at a number of bytes.
func TestNotesCountTowardsTheSizeOfABatch(t *testing.T) {
	list := &meshv1.PeerRequest{}
	for i := range 1000 {
		note := &meshv1.HistoryNote{Topic: "room:" + strconv.Itoa(i), Note: &meshv1.HistoryNote_Bypassed{Bypassed: true}}
		list.HistoryNotes = append(list.HistoryNotes, note)
	}

	if got, want := controlSize(list), proto.Size(list); got < want {
		t.Errorf("the list counts as %d bytes, want at least %d", got, want)
	}
}
