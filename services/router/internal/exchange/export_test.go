package exchange

// Detach removes an edge at once, as if its stream had been broken for [fanout.AwayTime].
func (x *Exchange) Detach(e *Edge) {
	x.begin()
	defer x.commit()
	x.audience.Edges.Detach(e.edge)
}

// EndCursors does what a forced refetch does to the histories.
func (x *Exchange) EndCursors() {
	x.begin()
	defer x.commit()
	x.logs.Doubt()
}
