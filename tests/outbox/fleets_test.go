//go:build e2e

package outbox

import (
	"fmt"
	"hash/crc32"
	"strings"
	"syscall"
	"testing"

	"github.com/skein-mesh/skein/tests/redistest"
)

const waits = "the outbox waits, because another Skein reads its table"

// onEachPath runs a test with a direct connection, and with a pooler that has only one for all readers.
func onEachPath(t *testing.T, test func(t *testing.T, d *database, url string)) {
	t.Parallel()
	t.Run("direct", func(t *testing.T) {
		t.Parallel()
		d := newDatabase(t)
		test(t, d, readerURL(d.address))
	})
	t.Run("pooled with format 1", func(t *testing.T) {
		t.Parallel()
		d := newDatabase(t).useFormat1()
		test(t, d, readerURL(d.pooler("default_pool_size = 1")))
	})
}

// expectAllAt checks that a fleet receives the rows of many transactions.
func (d *database) expectAllAt(r *router) {
	d.tb.Helper()
	s := r.dial().subscribe()
	for n := 1; n <= 20; n++ {
		d.insert("plain", n, n)
		d.awaitNone("true")
	}
	s.expect("plain", numbered(1, 20)...)
}

func TestDevLeavesTheRowsToProduction(t *testing.T) {
	onEachPath(t, func(t *testing.T, d *database, url string) {
		early := newServer(t, "dev", url)
		d.expectAllAt(early)
		server := newServer(t, "serve", url)
		early.awaitOutput(waits)
		newServer(t, "dev", url).awaitOutput(waits)
		d.expectAllAt(server)
		server.end(syscall.SIGKILL)
		d.insert("room:1", 1, 5)
		d.exec("SELECT pg_sleep(1.5)")
		if n := d.count("true"); n != 5 {
			t.Errorf("%d of 5 rows wait for production", n)
		}
		server.start()
		server.ready()
		d.expectAllAt(server)
	})
}

func TestSecondFleetWaitsThroughRestartsAndThenTakesOver(t *testing.T) {
	onEachPath(t, func(t *testing.T, d *database, url string) {
		server, fleet := newServer(t, "serve", url), newRouter(t)
		server.awaitOutput("reading the outbox")
		d.reader(fleet.grpc, "--database", url, "--poll", "20ms").ready().awaitOutput(waits)
		eventually(t, "doctor says why", func() bool { return strings.Contains(fleet.doctor(), waits) })
		d.expectAllAt(server)
		server.end(syscall.SIGTERM)
		server.start()
		server.ready()
		d.expectAllAt(server)
		server.end(syscall.SIGTERM)
		d.expectAllAt(fleet)
		server.start()
		server.awaitOutput(waits)
		d.expectAllAt(fleet)
	})
}

// The test asks for the reason in the log, because a measured time would depend on the machine.
func TestSuccessorLearnsThatAServerHasStopped(t *testing.T) {
	onEachPath(t, func(t *testing.T, d *database, url string) {
		old := newServer(t, "serve", url)
		old.awaitOutput("reading the outbox")
		successor := newServer(t, "serve", url)
		successor.awaitOutput(waits)
		old.end(syscall.SIGTERM)
		d.expectAllAt(successor)
		if !strings.Contains(old.output.String(), "deadline exceeded") { // a stop does not wait for a slow database
			successor.awaitOutput("the other Skein has released the outbox")
		}
	})
}

func TestPoolerThatResetsSessionsIsReported(t *testing.T) {
	t.Parallel()
	const resets = "the pooler resets its sessions"
	d, r := newDatabase(t), newRouter(t)
	kept := d.reader(r.grpc, "--database", readerURL(d.pooler()))
	kept.awaitOutput("reading the outbox")
	d, r = newDatabase(t), newRouter(t)
	d.reader(r.grpc, "--database", readerURL(d.pooler("server_reset_query_always = 1"))).awaitOutput(resets)
	d.expectAllAt(r)
	if strings.Contains(kept.output.String(), resets) {
		t.Error("a pooler that keeps its sessions is reported")
	}
}

// Later releases must find these locks, which docs/decisions/stored-formats.md describes.
func TestServerLeavesItsSuccessorAMarkInThePooler(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	expectMark := func(kind string) {
		t.Helper()
		key := crc32.ChecksumIEEE(fmt.Appendf(nil, "skein_outbox %d %s", d.number("SELECT 'skein_outbox'::regclass::int"), kind))
		if d.number(fmt.Sprint(`SELECT count(*) FROM pg_locks fleet JOIN pg_locks stamp ON stamp.classid::int = fleet.classid::int # fleet.objid::int
			WHERE to_timestamp(stamp.objid::bigint) > now() - interval '1 hour' AND fleet.classid = `, key)) == 0 {
			t.Errorf("no mark has the kind %s", kind)
		}
	}
	server := newServer(t, "serve", readerURL(d.pooler()))
	server.awaitOutput("reading the outbox")
	expectMark("production")
	server.end(syscall.SIGTERM)
	if !strings.Contains(server.output.String(), "deadline exceeded") { // a stop does not wait for a slow database
		expectMark("stopped")
	}
}

func TestFleetsWithTheSameOptionsDifferAfterARestartOfTheDatabase(t *testing.T) {
	t.Parallel()
	d, first, second := newDatabase(t), newRouter(t, "--id", "router"), newRouter(t, "--id", "router")
	d.reader(first.grpc).awaitOutput("reading the outbox")
	d.reader(second.grpc).awaitOutput(waits)
	d.end(syscall.SIGINT)
	d.start()
	d.await()
	d.expectAllAt(first)
}

func TestRoutersAndSitesOfOneFleetShareTheTable(t *testing.T) {
	t.Parallel()
	bridge, seed := redistest.Start(t).Address(), newRouter(t)
	for _, routers := range [][]*router{
		{seed, newRouter(t, "--join", seed.gossip)},
		{newRouter(t, "--site", "eu", "--bridge", bridge), newRouter(t, "--site", "us", "--bridge", bridge)},
	} {
		d := newDatabase(t)
		url := readerURL(d.pooler())
		for _, r := range routers {
			d.reader(r.grpc, "--database", url).awaitOutput("reading the outbox")
		}
		d.exec("SELECT pg_sleep(5)")
		if n := d.number("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND mode = 'ShareLock' GROUP BY pid ORDER BY 1 DESC"); n > 5 {
			t.Errorf("a session of the pooler has collected %d locks", n)
		}
	}
}

func TestFleetsWithTheirOwnTablesShareADatabase(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	d.followManual(t, newRouter(t))
	d.createTable()
	d.reader(r.grpc)
	d.expectAllAt(r)
}

func TestServerThatHidesItsLocks(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	d.exec("REVOKE SELECT ON pg_locks FROM public")
	d.reader(r.grpc).awaitOutput("cannot check whether another Skein reads the outbox")
	d.expectAllAt(r)
}

func TestReadersAndRoutersMixWithThoseOfTheRelease(t *testing.T) {
	t.Parallel()
	folder := lastRelease(t)
	d, r, old := newDatabase(t), newRouter(t), address()
	admin := address()
	earlier := launch(t, nil, syscall.SIGKILL, folder+"/skein-router", "--grpc", old, "--gossip", address(), "--admin", admin, "--join", r.gossip, "--namespaces", namespaces)
	earlier.admin = admin
	earlier.ready()
	readers := []*program{
		d.reader(r.grpc), d.reader(old),
		launch(t, nil, syscall.SIGKILL, folder+"/skein", "outbox", "--database", readerURL(d.address), "--router", r.grpc, "--timeout", "30s"),
	}
	for _, reader := range readers {
		reader.awaitOutput("reading the outbox")
	}
	for _, reader := range readers {
		d.expectAllAt(r)
		reader.end(syscall.SIGTERM)
	}
}
