package publish

import (
	"maps"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
)

// chainTime is the time for which a stopped chain is remembered. It is far longer than any
// stage keeps a request.
const chainTime = time.Minute

// Chains remembers the chains in which a request has failed. A chain is a series of requests
// for one topic, none of which may be ordered after the failure of an earlier one. The methods
// need the lock of the group of the request.
type Chains struct {
	stopped [ring.Groups]map[uint64]time.Time
}

// Stopped is the outcome of the further requests of such a chain.
func Stopped() Outcome {
	return Outcome{Error: Unavailable, Reason: "another message of this topic in the same call failed"}
}

// Record stops the chain of r if r has failed and a repetition could succeed.
func (c *Chains) Record(r Request, o Outcome, now func() time.Time) {
	if r.GetChain() == 0 || o.Error == Accepted || o.Error == TooLarge || c.Stops(r) {
		return
	}

	if c.stopped[r.Group] == nil {
		c.stopped[r.Group] = map[uint64]time.Time{}
	}
	at := now()
	maps.DeleteFunc(c.stopped[r.Group], func(_ uint64, since time.Time) bool { return at.Sub(since) > chainTime })
	c.stopped[r.Group][r.GetChain()] = at
}

// Stops reports whether r must be refused.
func (c *Chains) Stops(r Request) bool {
	return r.GetChain() != 0 && !c.stopped[r.Group][r.GetChain()].IsZero()
}
