package cluster

import (
	"hash/fnv"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/grpccall"
)

// timeouts are the values of failure_timeout from which each process of a fleet draws one. Nil has only the default.
type timeouts []time.Duration

// drawTimeouts returns the default, one raised value, different raised values, or a mix of all.
func drawTimeouts(seed uint64) timeouts {
	const s = time.Second
	random := rand.New(rand.NewPCG(seed, 12))
	return pick(random, nil, nil, timeouts{15 * s}, timeouts{8 * s, 15 * s, 20 * s}, timeouts{3 * s, 4 * s, 20 * s})
}

// extra returns by how much the longest value exceeds the default.
func (all timeouts) extra() (extra time.Duration) {
	for _, value := range all {
		extra = max(extra, value-failure.Default)
	}
	return extra
}

// timeoutAt returns the value of the process on a host. A router that restarts has a new host, and draws again.
func (c *fleet) timeoutAt(host string) time.Duration {
	if c.size.timeouts == nil {
		return failure.Default
	}
	hash := fnv.New64()
	hash.Write([]byte(host))
	return pick(rand.New(rand.NewPCG(c.size.seed, hash.Sum64())), c.size.timeouts...)
}

func connectionTimes(timeout time.Duration) []grpc.DialOption {
	return grpccall.ConnectionTimes(failure.New(timeout))
}
