package rebalance

// dips finds clients that lose their channels and join again while they stay connected. No edge counts a failure for
// that if the clients give up by themselves, as when they cannot read the replies to their joins.
type dips struct {
	perClient float64 // the most channels for each connection so far
	accepted  float64 // in the previous snapshot

	low     float64 // the fewest channels since a connection was last accepted
	lacking float64 // the channels that were missing then

	clients, lost float64 // in the worst dip that has ended

	usualLow *float64 // the fewest channels for each connection of the old group so far
	usual    float64  // the largest share of its channels that has come since then
}

// noteUsual processes the counts of the old group, which dip too if the application makes its clients change topics.
func (d *dips) noteUsual(t tally) {
	if t.open == 0 {
		return
	}

	perClient := t.channels / t.open
	if d.usualLow == nil || perClient <= *d.usualLow {
		d.usualLow = &perClient
		return
	}
	d.usual = max(d.usual, 1-*d.usualLow/perClient)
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

	// One large client can have most channels, so only the clients that cannot have had any count.
	returned := min(t.channels-d.low, d.lacking)
	if lost := min(t.open*returned/t.channels, t.open-d.low); lost > d.lost {
		d.clients, d.lost = t.open, lost
	}
}
