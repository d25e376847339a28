package redisstore

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/redis/rueidis"
)

// replicaAdvice records what the log has said about the replicas since the store connected.
type replicaAdvice struct {
	wait    int  // the highest advised value
	refused bool // further questions would only fill the ACL log of Redis
}

// warnOfReplicas warns if a primary can acknowledge a publish that no majority of its servers has. A primary
// that is cut off together with a router would then accept messages of which the other side never learns.
func (s *Store) warnOfReplicas(ctx context.Context) {
	if s.advice.refused {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for root := range s.probes {
		replicas, err := countReplicas(ctx, s.conn.Load().client, root)
		if err != nil {
			s.advice.refused = errorCode(err) != "" || errors.Is(err, errNoCount)
			s.options.Log.InfoContext(ctx,
				"cannot count the replicas of redis, make sure that history-wait is half of its servers",
				"address", s.hosts, "err", err)
			return
		}
		if needed := (replicas + 1) / 2; needed > max(s.options.Replicas, s.advice.wait) {
			s.advice.wait = needed
			s.options.Log.WarnContext(ctx, "a failover of redis can lose messages unnoticed, raise history-wait",
				"address", s.hosts, "replicas", replicas, "history_wait", s.options.Replicas, "needed", needed)
		}
	}
}

var errNoCount = errors.New("the response does not list the replicas")

// countReplicas returns the number of replicas that are connected to the primary of a key.
func countReplicas(ctx context.Context, client rueidis.Client, key string) (int, error) {
	if client.Mode() == rueidis.ClientModeSentinel { // its users may always call ROLE, but not always INFO
		role, err := client.Do(ctx, client.B().Role().Build()).ToArray()
		if err != nil {
			return 0, err
		}
		if len(role) != 3 { // "master", its offset and its replicas
			return 0, errors.New("the server is no longer the primary")
		}
		replicas, err := role[2].ToArray()
		return len(replicas), err
	}
	info, err := client.Do(ctx, client.B().Info().Section("replication").Build().SetSlot(key)).ToString()
	if err != nil {
		return 0, err
	}
	_, text, _ := strings.Cut(info, "connected_slaves:")
	text, _, _ = strings.Cut(text, "\r\n")
	replicas, err := strconv.Atoi(text)
	if err != nil {
		return 0, errNoCount
	}
	return replicas, nil
}
