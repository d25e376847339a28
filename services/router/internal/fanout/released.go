package fanout

// Other modules can reach a gate through package api, so its released methods stay.

// Expect is [Gate.OpenAt] for a cut without leaving routers.
func (g *Gate) Expect(id uint64) (routers []string) {
	routers, _ = g.open(id, false)
	return routers
}

// Close is [Gate.CloseAt] for a cut without leaving routers.
func (g *Gate) Close(id uint64, routers []string) (closed <-chan struct{}, err error) {
	return g.CloseAt(id, routers, nil)
}
