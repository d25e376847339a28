package redisstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/pkg/redis"
)

// While a slot of a cluster moves, Redis refuses scripts for its keys.
const (
	moveInterval = 20 * time.Millisecond
	maxAttempts  = 25
)

var errReplicas = errors.New("too few replicas have the history")

// refusedError is the error of a call that has certainly added nothing.
type refusedError struct{ error }

// NotAppended reports to the router that the outcome of the publishes is certain.
func (refusedError) NotAppended() bool { return true }

// send runs calls for different histories, and waits until replicas have their results.
func (s *Store) send(ctx context.Context, replicas int, calls ...*scriptCall) {
	conn := s.conn.Load()
	if conn == nil {
		fail(calls, refusedError{errors.New(s.Problem())})
		return
	}
	calls = slices.DeleteFunc(slices.Clone(calls), hasFailed)
	cluster := conn.client.Mode() == rueidis.ClientModeCluster
	for attempt, open := 0, calls; attempt < maxAttempts && len(open) > 0; attempt++ {
		s.attempt(ctx, conn.client, replicas, open)
		var again []*scriptCall
		var pause time.Duration
		for _, c := range open {
			c.code = errorCode(c.err)
			switch code := c.code; {
			case code == "NOSCRIPT":
				c.whole = true
			case code == "EXPIRED" && ctx.Err() == nil: // the clock of the server has jumped, or it is another server
			case code == "ELSEWHERE":
				c.known = known{named: !c.named}
			case cluster && (code == "TRYAGAIN" || code == "ASK" || code == "MOVED"):
				pause = moveInterval
			case c.err != nil && !errors.Is(c.err, errReplicas) && c.script.retry && s.conn.Load() != conn: // Run has replaced the client
			default:
				continue
			}
			again = append(again, c)
		}
		open, conn = again, s.conn.Load()
		if pause > 0 {
			<-time.After(pause)
		}
	}
	for _, c := range calls {
		if c.err != nil {
			c.err = s.explain(c.err)
		}
	}
}

func (s *Store) attempt(ctx context.Context, client rueidis.Client, replicas int, calls []*scriptCall) {
	switch {
	case replicas == 0:
		s.pipeline(ctx, client, calls)
	case client.Mode() != rueidis.ClientModeCluster:
		s.replicate(ctx, client, replicas, calls)
	default:
		var running sync.WaitGroup
		for i := range calls { // the topics belong to different servers
			running.Go(func() { s.replicate(ctx, client, replicas, calls[i:i+1]) })
		}
		running.Wait()
	}
}

func (s *Store) pipeline(ctx context.Context, client rueidis.CommandClient, calls []*scriptCall) {
	commands := make(rueidis.Commands, len(calls))
	deadline := s.clock.deadline(ctx)
	for i, c := range calls {
		commands[i] = s.command(client, c, deadline)
	}
	results := client.DoMulti(ctx, commands...)
	for i, c := range calls {
		if c.err = c.parse(results[i]); c.err == nil {
			s.clock.read(c.clock)
		} else if errorCode(c.err) == "EXPIRED" {
			ms, _ := strconv.ParseInt(strings.Fields(c.err.Error())[1], 10, 64) // the script has formatted it
			s.clock.read(ms)
		}
	}
}

// replicate runs calls for one server, and waits for its replicas.
func (s *Store) replicate(ctx context.Context, client rueidis.Client, replicas int, calls []*scriptCall) {
	conn, release := client.Dedicate()
	defer release()
	s.pipeline(ctx, conn, calls)
	written := slices.DeleteFunc(slices.Clone(calls), hasFailed)
	if len(written) == 0 {
		return
	}
	wait := conn.B().Wait().Numreplicas(int64(replicas)).Timeout((callTimeout / 2).Milliseconds()).Build()
	n, err := conn.Do(ctx, wait).AsInt64()
	if err == nil && n < int64(replicas) {
		err = fmt.Errorf("%w: %d of %d", errReplicas, n, replicas)
	}
	if err != nil {
		fail(written, fmt.Errorf("history-wait: %w", err))
	}
}

func hasFailed(c *scriptCall) bool { return c.err != nil }

func fail(calls []*scriptCall, err error) {
	for _, c := range calls {
		c.err = err
	}
}

// errorCode returns the first word of an error reply of Redis, or "" for other errors.
func errorCode(err error) string {
	if _, ok := rueidis.IsRedisErr(err); !ok {
		return ""
	}
	code, _, _ := strings.Cut(err.Error(), " ")
	return code
}

// explain returns an error for logs and callers.
func (s *Store) explain(err error) error {
	explained := fmt.Errorf("redis at %s: %w", s.hosts, redis.Explain(err))
	switch errorCode(err) {
	case "OOM", "READONLY", "NOPERM", "TRYAGAIN", "LOADING", "CLUSTERDOWN", "NOREPLICAS", "WRONGTYPE", "FORMAT":
		return refusedError{explained}
	}
	return explained
}
