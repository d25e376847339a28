package socket

import (
	"net/netip"
)

// NewAddresses returns a counter with a limit for each address; 0 means no limit.
//
// Deprecated: Call [Addresses.SetLimit] of a zero Addresses, whose limit can change later.
func NewAddresses(limit int) *Addresses {
	if limit == 0 {
		return nil
	}
	a := new(Addresses)
	a.SetLimit(limit, func(func(netip.Addr) bool) {})
	return a
}
