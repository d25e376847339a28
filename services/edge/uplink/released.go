package uplink

// Flush is [Uplink.FlushUntil] without a position.
//
// Deprecated: Use [Uplink.FlushUntil], which can save a round trip.
func (u *Uplink) Flush(routers []string, done func()) { u.FlushUntil(routers, nil, done) }
