package historyrules

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/wait"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/tests/redistest"
)

// await repeats a check, also because a call of Redis can time out on a busy machine.
func await(t *testing.T, what string, happened func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	for !happened() {
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			t.Fatalf("timeout: %s", what)
		}
	}
}

func TestHistoryThatWasOffDoesNotRecoverWhileRedisRefusesScan(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	server.Do(t, "ACL SETUSER default -scan")

	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	store, err := redisstore.Open(redisstore.Options{Address: "redis://" + server.Host + ":6379", Log: log})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { store.Run(t.Context()) })

	k := New(store, "", log)
	readFrom := func(from Store, topic string, since *meshv1.ReadHistoryResponse) (page *meshv1.ReadHistoryResponse) {
		req := &meshv1.ReadHistoryRequest{Topic: topic, Epoch: since.GetEpoch(), Offset: since.GetOffset()}
		await(t, "a read of "+topic, func() bool {
			page, err = from.Read(t.Context(), topic, namespace.History{Size: 10, TTL: time.Hour, Bytes: 1 << 20}, req)
			return err == nil
		})
		return page
	}

	before := map[string]*meshv1.ReadHistoryResponse{}
	for _, topic := range []string{"news:1", "room:1", "room:2"} {
		before[topic] = readFrom(store, topic, nil)
	}
	await(t, "the record", func() bool { return store.ChangeRules(t.Context(), "", roomsOff, nil) == nil })

	own, started := decode(roomsOn), make(chan struct{})
	close(started)
	router := Router{Topics: func() *namespace.Set { return own }, Agreed: func() bool { return true }, Started: started}
	running.Go(func() { k.Keep(t.Context(), router) })
	await(t, "a finding", func() bool { return len(k.Findings()) > 0 })

	expect := func(topic string, since *meshv1.ReadHistoryResponse, want bool) *meshv1.ReadHistoryResponse {
		t.Helper()
		page := readFrom(k, topic, since)
		if page.GetComplete() != want {
			t.Errorf("%s has recovered: %t, want %t", topic, page.GetComplete(), want)
		}
		return page
	}
	expect("news:1", before["news:1"], true)
	refetched := expect("room:1", before["room:1"], false)

	server.Do(t, "ACL SETUSER default +scan")
	await(t, "the end of the finding", func() bool { return len(k.Findings()) == 0 })
	expect("room:1", refetched, true)
	expect("room:2", before["room:2"], false)
}
