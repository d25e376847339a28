// Package userlimit limits the connections of each user at one edge.
//
// A connection above the limit is refused. Closing an older one instead would make the tabs of a
// user replace each other without end. But a client that has lost its network often returns before
// the edge has noticed that, so a connection that does not answer gives up its place.
package userlimit

import (
	"context"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Reasons that clients receive.
const (
	ReasonTooMany  = "too many connections"
	ReasonReplaced = "replaced by a newer connection"
)

const (
	// answerTime is the time for the answer to a ping, and for the next poll.
	answerTime = 3 * time.Second
	// checkInterval is the time between two checks for answers.
	checkInterval = 50 * time.Millisecond
	// streamTurn is the age from which a stream gives up its place. Its client cannot answer, and TCP
	// can need a quarter of an hour to notice that it is gone.
	streamTurn = time.Minute
)

// Table has the connections of each user. The zero value has no limit, and needs no memory for
// connections. All methods may be called concurrently.
type Table struct {
	limit atomic.Int64 // 0 for none; changed under mu

	mu    sync.Mutex // guards the fields below
	conns map[string][]transport.Conn
	users map[uint64]string // by the id of the connection
}

// SetLimit changes the limit for new connections; 0 means no limit. open yields the connections
// with their users. It is read only when a limit begins. Calls must not overlap.
func (t *Table) SetLimit(limit int, open iter.Seq2[string, transport.Conn]) {
	t.mu.Lock()
	previous := t.limit.Swap(int64(limit))
	begins := previous == 0 && limit > 0
	if begins {
		t.conns = map[string][]transport.Conn{}
		t.users = map[uint64]string{}
	} else if limit == 0 {
		t.conns, t.users = nil, nil
	}
	t.mu.Unlock()

	if !begins {
		return
	}
	for user, c := range open {
		t.mu.Lock()
		t.add(user, c)
		t.mu.Unlock()
	}
}

// add ignores a connection that is closing, because its Leave may have passed. The lock is held.
func (t *Table) add(user string, c transport.Conn) {
	if _, known := t.users[c.ID()]; !known && user != "" && !c.Info().Closing {
		t.conns[user] = append(t.conns[user], c)
		t.users[c.ID()] = user
	}
}

// Enter counts a connection, unless its user has reached the limit. It reports whether the
// connection may stay. Connections without a user have no limit.
func (t *Table) Enter(user string, c transport.Conn) bool {
	if user == "" || t.limit.Load() == 0 {
		return true
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	limit := int(t.limit.Load())
	if limit == 0 {
		return true
	}

	if len(t.open(user)) >= limit {
		return false
	}
	t.add(user, c)
	return true
}

// Leave forgets a connection. It does nothing for one that was not counted.
func (t *Table) Leave(id uint64) {
	if t.limit.Load() == 0 {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	user, known := t.users[id]
	if !known {
		return
	}

	delete(t.users, id)
	t.conns[user] = slices.DeleteFunc(t.conns[user], func(c transport.Conn) bool { return c.ID() == id })
	if len(t.conns[user]) == 0 {
		delete(t.conns, user)
	}
}

// open returns the connections of a user that are not closing, the oldest first. The lock is held.
func (t *Table) open(user string) []transport.Conn {
	return slices.DeleteFunc(slices.Clone(t.conns[user]), func(c transport.Conn) bool { return c.Info().Closing })
}

// full returns the open connections of a user that has reached the limit, and otherwise nil.
func (t *Table) full(user string) []transport.Conn {
	if user == "" || t.limit.Load() == 0 {
		return nil
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	open := t.open(user)
	if len(open) < int(t.limit.Load()) {
		return nil
	}
	return open
}

// MakeRoom reports whether a user may open another connection. At the limit, it pings the user's
// sockets, and closes the connections whose clients are gone. That takes up to three seconds, or until
// ctx ends.
func (t *Table) MakeRoom(ctx context.Context, user string) bool {
	silent := t.full(user)
	if len(silent) == 0 {
		return true
	}

	asked := time.Now()
	for _, c := range silent {
		if transport.TraitsOf(c.Info().Transport).Pings {
			c.Send(wsframe.New(wsframe.Ping, nil))
		}
	}

	check := time.NewTicker(checkInterval)
	defer check.Stop()
	for len(silent) > 0 && time.Since(asked) < answerTime {
		if !wait.For(ctx, check.C) {
			return false
		}
		if len(t.full(user)) == 0 {
			return true
		}
		silent = slices.DeleteFunc(silent, func(c transport.Conn) bool { return answered(c.Info(), time.Since(asked)) })
	}

	for _, c := range silent {
		c.Close(wsframe.CodePolicy, ReasonReplaced)
	}

	// If the user is still at the limit, the oldest stream gives up its place, provided that it has reached streamTurn.
	open := t.full(user)
	for _, c := range open {
		info := c.Info()
		hadItsTurn := transport.TraitsOf(info.Transport).OneWay && info.Age >= streamTurn
		if !hadItsTurn {
			continue
		}
		closed := c.Close(wsframe.CodePolicy, ReasonReplaced)
		if closed {
			break
		}
	}
	return len(t.full(user)) == 0
}

// answered reports whether a client was active within the given time. A stream always counts as active, because its
// idle time is 0. So does a paused socket, which shows as pending work with an empty send queue.
func answered(info transport.Info, within time.Duration) bool {
	paused := transport.TraitsOf(info.Transport).Pings && !info.NoPending && info.Queued == 0 // the edge does not read its answer
	return info.IdleTime <= within || paused
}
