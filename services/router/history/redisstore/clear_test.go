package redisstore_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/tests/redistest"
)

func tryClear(s *redisstore.Store) (head channel.Position, err error) {
	done := make(chan error)
	s.Clear("t", limits, func(at channel.Position, err error) {
		head = at
		done <- err
	})
	err = <-done
	return head, err
}

func TestClearThatAFailoverUndoesEndsTheHistory(t *testing.T) {
	t.Parallel()
	old := redistest.Start(t)
	owner := openRouter(t, old)
	at := appendTo(t, owner, "t")
	promoted := copyOf(t, old)
	if _, err := tryClear(owner.Store); err != nil {
		t.Fatal(err)
	}

	owner.leadTo(promoted)
	awaitEnd(t, promoted, "t", at)
	if page := read(t, t, owner, &meshv1.ReadHistoryRequest{Latest: 1}); len(page.GetMessages()) > 0 {
		t.Errorf("the new primary has %v", page)
	}
}

func TestReadAfterAGapReportsTheClear(t *testing.T) {
	t.Parallel()
	store := open(t, redisstore.Options{Address: redistest.Start(t).Address()})
	before := appendTo(t, store, "t")
	erased := appendTo(t, store, "t")
	if _, err := tryClear(store); err != nil {
		t.Fatal(err)
	}

	for messages := range 2 {
		page := read(t, t, store, &meshv1.ReadHistoryRequest{Epoch: before.Epoch, Offset: before.Offset})
		if page.GetErasedOffset() != erased.Offset || len(page.GetMessages()) != messages {
			t.Errorf("got %v, want %d messages and the erased offset %d", page, messages, erased.Offset)
		}
		appendTo(t, store, "t")
	}
}

func TestClearFailsUnlessReplicasConfirmIt(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	replica := primary.Replica(t)
	store := open(t, redisstore.Options{Address: primary.Address(), Replicas: 1})
	appendTo(t, store, "t")

	replica.Signal(t, syscall.SIGKILL)
	if _, err := tryClear(store); err == nil || !strings.Contains(err.Error(), "history-wait") {
		t.Errorf("got %v, want an error about the replicas", err)
	}
}

// The other writer computes its appends from the messages that it remembers.
func TestClearIsNoticedByAnotherWriterInACluster(t *testing.T) {
	t.Parallel()
	first, _ := redistest.Cluster(t)
	options := redisstore.Options{Address: "redis+cluster://" + first.Host}
	writer, other := open(t, options), open(t, options)
	for range 5 {
		appendTo(t, writer, "t")
	}
	head, err := tryClear(other)
	if err != nil {
		t.Fatal(err)
	}

	appendTo(t, writer, "t")
	appendTo(t, writer, "t")
	page := read(t, t, other, &meshv1.ReadHistoryRequest{Latest: 10})
	if page.GetEpoch() != head.Epoch || len(page.GetMessages()) != 2 {
		t.Errorf("got %v, want the two messages after %s", page, head)
	}
}
