package socket_test

import (
	"net/netip"
	"testing"

	"github.com/skein-mesh/skein/services/edge/socket"
)

func TestNewAddressesHasItsLimit(t *testing.T) {
	client := netip.MustParseAddr("192.0.2.1")
	for limit, want := range map[int]bool{0: true, 1: false, 2: true} {
		a := socket.NewAddresses(limit)
		a.Enter(client)
		if got := a.Enter(client); got != want {
			t.Errorf("a second connection is within a limit of %d: %t, want %t", limit, got, want)
		}
	}
}
