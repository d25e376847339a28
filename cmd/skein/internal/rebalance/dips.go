package rebalance

// dips finds clients that lose their channels and join again while they stay connected. No edge counts a failure for
// that if the clients give up by themselves, as when they cannot read the replies to their joins.
type dips struct {
	perClient float64 // the most channels for each connection so far
	accepted  float64 // in the previous snapshot

	low     float64 // the fewest channels since a connection was last accepted
	lacking float64 // the channels that were missing then

	clients, lost float64 // in the worst dip that has ended
}

// note processes the counts of the new group in a snapshot. A fall alone proves nothing, because a large client may
// have left. Only channels that return without a new connection do.
func (d *dips) note(t tally) {
	if t.open > 0 {
		d.perClient = max(d.perClient, t.channels/t.open)
	}

	if t.fresh.accepted != d.accepted || t.channels <= d.low {
		d.accepted, d.low, d.lacking = t.fresh.accepted, t.channels, d.perClient*t.open-t.channels
		return
	}

	returned := min(t.channels-d.low, d.lacking)
	if lost := t.open * returned / t.channels; lost > d.lost {
		d.clients, d.lost = t.open, lost
	}
}
