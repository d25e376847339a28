package backoff

import "sync/atomic"

// smallClaim is the memory that each request may have above the budget, so that a few large ones do
// not stop the others.
const smallClaim = 16 << 10

// Budget limits the memory of admitted requests that wait for their response. It is safe for concurrent use.
type Budget struct {
	Bytes int // static after construction

	used atomic.Int64
}

// Claim is the part of a budget that one request has. Without a budget, it has no limit.
type Claim struct {
	Of *Budget

	bytes int
}

// Grow counts more memory, and reports whether the request may keep it. A request that is alone
// always may, because it would otherwise never succeed. Release must follow in each case.
func (c *Claim) Grow(bytes int) bool {
	if c.Of == nil {
		return true
	}

	c.bytes += bytes
	used := c.Of.used.Add(int64(bytes))
	return used <= int64(max(c.Of.Bytes, c.bytes)) || c.bytes <= smallClaim
}

// Release returns all memory of the request. It may be called again.
func (c *Claim) Release() {
	if c.bytes > 0 {
		c.Of.used.Add(-int64(c.bytes))
		c.bytes = 0
	}
}
