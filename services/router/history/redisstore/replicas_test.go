package redisstore_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/telemetry/logtest"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/tests/redistest"
)

// logOf runs a store, and returns its log.
func logOf(t *testing.T, address string, wait int) *logtest.Buffer {
	t.Helper()
	var log logtest.Buffer
	start(t, redisstore.Options{Address: address, Replicas: wait, Log: slog.New(slog.NewTextHandler(&log, nil))})
	return &log
}

func awaitLine(t *testing.T, log *logtest.Buffer, text string) {
	t.Helper()
	eventually(t, "the log has "+text, func() bool { return strings.Contains(log.String(), text) })
}

func TestLogNamesTheWaitThatReplicasNeed(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t, "--repl-diskless-sync-delay", "0")
	low, enough := logOf(t, primary.Address(), 0), logOf(t, primary.Address(), 2)
	awaitLine(t, low, "connected to the history store")
	primary.Replica(t)
	awaitLine(t, low, "replicas=1 history_wait=0 needed=1")
	primary.Replica(t)
	primary.Replica(t)
	awaitLine(t, low, "replicas=3 history_wait=0 needed=2")
	if n := strings.Count(low.String(), "raise history-wait"); n != 2 {
		t.Errorf("%d warnings, want one for each value:\n%s", n, low)
	}
	awaitLine(t, logOf(t, primary.Address(), 1), "replicas=3 history_wait=1 needed=2")
	if strings.Contains(enough.String(), "history-wait") {
		t.Errorf("a sufficient value causes a warning:\n%s", enough)
	}
}

func TestReplicasAreCountedBehindSentinelWithoutInfo(t *testing.T) {
	t.Parallel()
	primary, _, address := sentinels(t)
	primary.Do(t, "ACL SETUSER history on >p@ss +@all -@dangerous +role ~* &*")
	awaitLine(t, logOf(t, strings.Replace(address, "//:", "//history:", 1), 0), "replicas=1 history_wait=0 needed=1")
}

func TestReplicasOfEachPrimaryOfAClusterCount(t *testing.T) {
	t.Parallel()
	first, second := redistest.Cluster(t)
	second.Do(t, "CONFIG SET repl-diskless-sync-delay 0")
	replica, id := redistest.Start(t, second.Args...), second.Do(t, "CLUSTER MYID")
	replica.Do(t, "CLUSTER MEET "+second.Host+" 6379")
	replica.Await(t, "CLUSTER NODES", id)
	replica.Do(t, "CLUSTER REPLICATE "+id)
	awaitLine(t, logOf(t, "redis+cluster://"+first.Host+":6379", 0), "replicas=1 history_wait=0 needed=1")
}

func TestLogSaysThatReplicasCannotBeCounted(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	server.Do(t, "ACL SETUSER history on >secret +@all -@dangerous ~* &*")
	awaitLine(t, logOf(t, "redis://history:secret@"+server.Host+":6379", 0), "cannot count the replicas")
}
