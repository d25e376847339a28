package publish

import (
	"testing"
)

func TestRefusedRequestTakesNoRoom(t *testing.T) {
	var r Request
	b := Budget{Limit: r.cost()}
	if first, second := b.Take(r), b.Take(r); !first || second {
		t.Errorf("took %v and %v", first, second)
	}
	if b.Return(r); b.Used() != 0 || b.Refused() != 1 {
		t.Errorf("%d bytes, %d refusals", b.Used(), b.Refused())
	}
}
