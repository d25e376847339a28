package redisstore_test

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/tests/redistest"
)

// recovers waits until publishes succeed again, and returns the next position.
func recovers(t *testing.T, s history.Store) channel.Position {
	t.Helper()
	var a appended
	eventually(t, "publishes succeed again", func() bool {
		a = tryAppend(s, limits, publish("recovered", "recovered"))
		return a.err == nil
	})
	eventually(t, "the problem is solved", func() bool { return s.Problem() == "" })
	return a.list[0].Position
}

func TestRestart(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	address := redisstore.Options{Address: s.Address()}
	owner, other := open(t, address), open(t, address)
	restart := func() {
		s.Signal(t, syscall.SIGKILL)
		eventually(t, "the store has a problem", func() bool { return owner.Problem() != "" && other.Problem() != "" })
		s.Run(t)
	}
	s.Args = append(s.Args, "--dbfilename", "dump.rdb")

	before := add(t, owner, publish("a", ""), publish("b", ""))
	s.Do(t, "SAVE")
	restart()
	at := recovers(t, owner)
	if at.Epoch != before.Epoch || at.Offset != 3 {
		t.Errorf("nothing was lost, but %+v follows %+v", at, before)
	}

	// The restarted server does not have the latest message.
	restart()
	page := read(t, t, other, &meshv1.ReadHistoryRequest{Epoch: at.Epoch, Offset: at.Offset})
	if page.GetComplete() {
		t.Errorf("a read after a lost message is complete: %v", page)
	}
	if next := recovers(t, owner); next.Epoch == at.Epoch || next.Offset != 1 {
		t.Errorf("a message was lost, but %+v follows %+v", next, at)
	}

	// A router without the latest position cannot know whether messages were lost.
	s.Do(t, "SAVE")
	restart()
	at = last(t, owner)
	s.Do(t, "SAVE")
	restart()
	if now := last(t, open(t, address)); now.Epoch == at.Epoch {
		t.Errorf("a new router continued at %+v", now)
	}
}

func TestRestartWithoutData(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	store := open(t, redisstore.Options{Address: s.Address()})
	before := add(t, store, publish("a", ""))

	s.Signal(t, syscall.SIGKILL)
	eventually(t, "the store has a problem", func() bool { return store.Problem() != "" })
	s.Run(t)

	if next := recovers(t, store); next.Epoch == before.Epoch || next.Offset != 1 {
		t.Errorf("all messages were lost, but %+v follows %+v", next, before)
	}
}

// Two routers appended different messages with the same offset to two masters.
func TestDifferentMessagesWithOneOffset(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	address := redisstore.Options{Address: s.Address()}
	a, b := open(t, address), openRouter(t, s)
	add(t, a, publish("1", ""))
	add(t, b, publish("2", ""))
	last(t, a)
	s.Do(t, "SAVE")
	lost := add(t, b, publish("3", ""))
	s.Signal(t, syscall.SIGKILL)
	eventually(t, "the stores have a problem", func() bool { return a.Problem() != "" && b.Problem() != "" })
	b.leadTo(nil) // it would end the history at once
	s.Run(t)
	other := recovers(t, a)
	if other != lost {
		t.Fatalf("%+v instead of %+v: this test needs two messages with one position", other, lost)
	}
	b.leadTo(s)
	eventually(t, "the second store is connected", func() bool { return b.Problem() == "" })
	if at := last(t, b); at.Epoch == lost.Epoch {
		t.Errorf("the history continues at %+v", at)
	}
}

func TestFrozenServer(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	store := open(t, redisstore.Options{Address: s.Address()})
	at := add(t, store, publish("before", ""))
	s.Signal(t, syscall.SIGSTOP)
	failures := make(chan error)
	const calls = 5000
	for i := range calls {
		store.Append(fmt.Sprint("topic", i), limits, []*meshv1.Publish{publish("e", "")}, func(_ []history.Appended, err error) { failures <- err })
	}
	// The calls behind a batch fail with its timeout. They do not wait for their own turn or limit.
	unsent := 0
	for range calls {
		var refusal interface{ NotAppended() bool }
		switch err := <-failures; {
		case err == nil:
			t.Error("a frozen server appended a message")
		case errors.As(err, &refusal) && strings.Contains(err.Error(), "no response in time"):
			unsent++
		case strings.Contains(err.Error(), "too many publishes wait"):
			t.Error(err)
		}
	}
	if unsent == 0 {
		t.Error("each call waited for its own timeout")
	}
	if _, err := store.Read(t.Context(), "t", limits, &meshv1.ReadHistoryRequest{}); err == nil {
		t.Error("a read from a frozen server succeeded")
	}
	eventually(t, "the store has a problem", func() bool { return strings.Contains(store.Problem(), s.Host) })
	s.Signal(t, syscall.SIGCONT)
	if next := recovers(t, store); next.Epoch != at.Epoch || next.Offset != 2 {
		t.Errorf("%+v follows %+v", next, at)
	}
}

func TestServerStartsLater(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	s.Signal(t, syscall.SIGKILL)
	store := connect(t, redisstore.Options{Address: s.Address()})
	if a := tryAppend(store, limits, publish("e", "")); a.err == nil {
		t.Error("a publish succeeded without a server")
	}
	s.Run(t)
	recovers(t, store)
}

// sentinels starts a master with a replica and a sentinel. It returns the address.
func sentinels(t *testing.T) (master, replica *redistest.Server, address string) {
	t.Helper()
	auth := []string{"--requirepass", "p@ss", "--masterauth", "p@ss", "--repl-diskless-sync-delay", "0"}
	master = redistest.Start(t, auth...)
	replica = redistest.Start(t, append(auth, "--replicaof", master.Host, "6379")...)
	replicated(t, master)
	sentinel := redistest.Start(t, "--sentinel", "--sentinel", "monitor", "main", master.Host, "6379", "1",
		"--sentinel", "auth-pass", "main", "p@ss", "--sentinel", "down-after-milliseconds", "main", "500",
		"--sentinel", "failover-timeout", "main", "3000")
	eventually(t, "the sentinel knows the replica", func() bool { return strings.Contains(sentinel.Do(t, "SENTINEL REPLICAS main"), replica.Host) })
	return master, replica, "redis+sentinel://:p%40ss@" + sentinel.Host + ":6379/main/0"
}

func replicated(t *testing.T, master *redistest.Server) {
	t.Helper()
	eventually(t, "a replica is online", func() bool { return strings.Contains(master.Do(t, "INFO replication"), "state=online") })
}

func TestFailover(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]bool{"nothing is lost": false, "the replica has not all messages": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			master, replica, address := sentinels(t)
			store := open(t, redisstore.Options{Address: address})
			at := add(t, store, publish("a", ""))
			eventually(t, "the replica has the message", func() bool { return replica.Do(t, "DBSIZE") == master.Do(t, "DBSIZE") })
			if lose {
				replica.Signal(t, syscall.SIGSTOP)
				master.Do(t, "CLIENT KILL TYPE replica")
				at = add(t, store, publish("b", ""))
			}
			master.Signal(t, syscall.SIGKILL)
			replica.Signal(t, syscall.SIGCONT)
			next := recovers(t, store)
			if (next.Epoch != at.Epoch) != lose {
				t.Errorf("%+v follows %+v", next, at)
			}
		})
	}
}

func TestReplicasConfirm(t *testing.T) {
	t.Parallel()
	master := redistest.Start(t, "--repl-diskless-sync-delay", "0")
	store := open(t, redisstore.Options{Address: master.Address(), Replicas: 1})
	if a := tryAppend(store, limits, publish("a", "")); a.err == nil || !strings.Contains(a.err.Error(), "0 of 1") {
		t.Errorf("without a replica: %+v", a)
	}
	redistest.Start(t, "--replicaof", master.Host, "6379")
	replicated(t, master)
	// The replica may need longer than one call on a busy machine.
	eventually(t, "the replica confirms", func() bool { return tryAppend(store, limits, publish("b", "")).err == nil })
}
