package handshake_test

import (
	"testing"

	"github.com/skein-mesh/skein/services/edge/handshake"
)

func TestOffersDeflate(t *testing.T) {
	for offer, want := range map[string]bool{"permessage-deflate": true, "bzip2": false} {
		if got := handshake.OffersDeflate([]string{offer}); got != want {
			t.Errorf("%s: got %t, want %t", offer, got, want)
		}
	}
}
