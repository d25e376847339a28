package redisstore_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/tests/redistest"
)

// shard is a primary of a cluster with its replica, and some of its topics.
type shard struct {
	primary, replica *redistest.Server
	topics           []string
}

// shards starts a cluster of two shards.
func shards(t *testing.T, topics int) (both [2]shard, address string) {
	t.Helper()
	both[0].primary, both[1].primary = redistest.Cluster(t)
	for i := range both {
		primary := both[i].primary
		primary.Do(t, "CONFIG SET repl-diskless-sync-delay 0")
		replica, id := redistest.Start(t, primary.Args...), primary.Do(t, "CLUSTER MYID")
		replica.Do(t, "CLUSTER MEET "+primary.Host+" 6379")
		replica.Await(t, "CLUSTER NODES", id)
		replica.Do(t, "CLUSTER REPLICATE "+id)
		both[i].replica = replica
	}
	for i := range both {
		both[i].primary.Await(t, "INFO replication", "state=online")
	}
	for n := 0; len(both[0].topics) < topics || len(both[1].topics) < topics; n++ {
		topic := fmt.Sprint("room:", n)
		if s := &both[redisstore.SlotOf(topic)/8192]; len(s.topics) < topics {
			s.topics = append(s.topics, topic)
		}
	}
	return both, "redis+cluster://" + both[0].primary.Host + "," + both[1].primary.Host
}

// appendEach appends a message to each topic at once, and returns the errors in the order in which the calls end.
func appendEach(s history.Store, topics ...string) <-chan topicError {
	results := make(chan topicError, len(topics))
	for _, topic := range topics {
		s.Append(topic, limits, []*meshv1.Publish{publish("e", "")}, func(_ []history.Appended, err error) {
			results <- topicError{topic, err}
		})
	}
	return results
}

type topicError struct {
	topic string
	err   error
}

func TestSlotsAreThoseOfRedis(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, "--cluster-enabled", "yes")
	for _, topic := range []string{"", "room:1", "}", "a}b", "{a}", "größe", strings.Repeat("x", 255)} {
		got, want := strconv.Itoa(redisstore.SlotOf(topic)), s.Do(t, "CLUSTER KEYSLOT {skein:"+topic+"}:log")
		if got != want {
			t.Errorf("topic %q: got the slot %s, want %s", topic, got, want)
		}
	}
}

func TestFaultInOneShardLeavesTheOthersAlone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		wait, reached int
		server        func(shard) *redistest.Server
	}{
		"its primary is frozen": {0, 1, func(s shard) *redistest.Server { return s.primary }},
		"its replica is frozen": {1, 2, func(s shard) *redistest.Server { return s.replica }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			both, address := shards(t, 20)
			faulty, healthy := both[0], both[1]
			store := open(t, redisstore.Options{Address: address, Replicas: c.wait})
			appendTo(t, store, healthy.topics[0])
			c.server(faulty).Signal(t, syscall.SIGSTOP)
			// A busy machine can delay any call. Calls that waited for the faulty shard would never come first.
			overtakes := func() bool {
				stuck, results := appendEach(store, faulty.topics...), appendEach(store, healthy.topics...)
				ok := true
				for range healthy.topics {
					ok = (<-results).err == nil && ok
				}
				ok = ok && len(stuck) == 0
				for range faulty.topics {
					if r := <-stuck; r.err == nil {
						t.Errorf("a publish to %s succeeded, want an error", r.topic)
					}
				}
				return ok
			}
			eventually(t, "the healthy shard responds first", overtakes)
			eventually(t, "the store has a problem", func() bool { return store.Problem() != "" })
			eventually(t, "the healthy shard still responds first", overtakes)
			eventually(t, "the reach is reported", func() bool {
				reached, primaries := store.Reach()
				return reached == c.reached && primaries == 2
			})
			c.server(faulty).Signal(t, syscall.SIGCONT)
			appendTo(t, store, faulty.topics[0])
			eventually(t, "the problem is solved", func() bool { return store.Problem() == "" })
		})
	}
}

// statistic returns the number that follows a text in INFO.
func statistic(t *testing.T, s *redistest.Server, section, text string) int {
	t.Helper()
	match := regexp.MustCompile(text + `(\d+)`).FindStringSubmatch(s.Do(t, "INFO "+section))
	if match == nil {
		return 0
	}
	n, _ := strconv.Atoi(match[1])
	return n
}

func TestCallsForOnePrimaryShareAConnectionAndAWait(t *testing.T) {
	t.Parallel()
	const topics = 300
	both, address := shards(t, topics)
	store, first := open(t, redisstore.Options{Address: address, Replicas: 1}), both[0]
	appendTo(t, store, first.topics[0])
	first.primary.Do(t, "CONFIG RESETSTAT")
	results := appendEach(store, first.topics...)
	var reads sync.WaitGroup
	for _, topic := range first.topics {
		reads.Go(func() { _, _ = store.Read(t.Context(), topic, limits, &meshv1.ReadHistoryRequest{}) })
	}
	for range topics {
		<-results
	}
	reads.Wait()
	connections := statistic(t, first.primary, "stats", "total_connections_received:")
	waits := statistic(t, first.primary, "commandstats", "cmdstat_wait:calls=")
	if connections > 20 || waits == 0 || waits > topics/2 {
		t.Errorf("%d calls took %d connections and %d WAITs, want few of both", 2*topics, connections, waits)
	}
}

func TestOrderOfATopicSurvivesChangesOfTheCluster(t *testing.T) {
	t.Parallel()
	changes := map[string]func(t *testing.T, both [2]shard){
		"the slot moves": func(t *testing.T, both [2]shard) {
			t.Helper()
			redistest.MoveSlot(t, both[0].primary, both[1].primary, "{skein:"+both[0].topics[0]+"}", func() {})
		},
		"the replica takes over": func(t *testing.T, both [2]shard) {
			t.Helper()
			both[0].replica.Await(t, "INFO replication", "master_link_status:up")
			both[0].replica.Do(t, "CLUSTER FAILOVER TAKEOVER")
			both[0].primary.Await(t, "INFO replication", "role:slave")
		},
	}
	for name, change := range changes {
		for wait := range 2 {
			t.Run(fmt.Sprint(name, ", history_wait ", wait), func(t *testing.T) {
				t.Parallel()
				both, address := shards(t, 1)
				store, topic := open(t, redisstore.Options{Address: address, Replicas: wait}), both[0].topics[0]
				appendTo(t, store, topic)
				changed := make(chan struct{})
				var publishing sync.WaitGroup
				publishing.Go(func() { appendInOrder(t, store, topic, changed) })
				defer publishing.Wait()
				defer close(changed)
				change(t, both)
			})
		}
	}
}

// appendInOrder sends several calls at a time, until some have succeeded after the change. It checks that
// they end in their order, and that their offsets grow.
func appendInOrder(t *testing.T, s history.Store, topic string, changed <-chan struct{}) {
	t.Helper()
	type result struct {
		appended
		index int
	}
	var latest history.Appended
	for succeeded := 0; succeeded < 10 && t.Context().Err() == nil; {
		results := make(chan result, 5)
		for i := range cap(results) {
			s.Append(topic, limits, []*meshv1.Publish{publish("e", "")}, func(list []history.Appended, err error) {
				results <- result{appended{list, err}, i}
			})
		}
		for i := range cap(results) {
			r := <-results
			if r.index != i {
				t.Errorf("call %d has ended, want call %d", r.index, i)
			}
			if r.err != nil {
				continue
			}
			if at := r.list[0].Position; at.Epoch == latest.Position.Epoch && at.Offset <= latest.Position.Offset {
				t.Errorf("%+v follows %+v, want a higher offset", at, latest.Position)
			}
			latest = r.list[0]
			select {
			case <-changed:
				succeeded++
			default:
			}
		}
	}
}
