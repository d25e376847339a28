// Package redis connects to Redis or Valkey: a single server, Sentinel or a cluster, with or
// without TLS.
package redis

import (
	"time"

	"github.com/redis/rueidis"
)

// CallTimeout is the maximum time of a call.
const CallTimeout = time.Second

// refreshInterval is the time between two queries for the current servers, in addition to
// their notifications.
const refreshInterval = 2 * time.Second

// Options returns the options for an address, which is one of redis://HOST:6379/0, rediss://
// for TLS, redis+sentinel://HOST:26379,HOST2/MASTER/0 and redis+cluster://HOST:6379,HOST2.
// It reads the files that the parameters of the address name; docs/redis.md lists them.
func Options(address string) (rueidis.ClientOption, error) {
	options, err := parse(address)
	options.Dialer.Timeout = CallTimeout
	options.Sentinel.Dialer.Timeout = CallTimeout
	options.Sentinel.TopologyRefreshInterval = refreshInterval
	options.ClusterOption.ShardsRefreshInterval = refreshInterval
	options.ConnWriteTimeout = 2 * CallTimeout // a frozen connection is replaced after this time
	options.DisableCache = true
	options.AlwaysPipelining = true // a broken connection is noticed before the next call
	return options, err
}
