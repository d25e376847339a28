//go:build e2e

package outbox

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/skein-mesh/skein/tests/process"
)

// postOneByOne is the worker that an application would write: it posts a row, and deletes it.
func postOneByOne(b *testing.B, d *database, api string) {
	type row struct {
		ID   int64
		Body string
	}
	client := &http.Client{}
	for {
		found, err := d.pool.Query(b.Context(), `SELECT id, json_build_object('topic', topic, 'event', event, 'payload', payload, 'idempotency_key', uuid)::text
			FROM skein_outbox ORDER BY id LIMIT 100`)
		must(b, err)
		rows, err := pgx.CollectRows(found, pgx.RowToStructByPos[row])
		must(b, err)
		if len(rows) == 0 {
			return
		}
		for _, r := range rows {
			resp, err := client.Post("http://"+api+"/v1/publish", "application/json", strings.NewReader(r.Body))
			must(b, err)
			io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				b.Fatal(resp.Status)
			}
			d.exec("DELETE FROM skein_outbox WHERE id = $1", r.ID)
		}
	}
}

// BenchmarkThroughput empties a full table with the loop and with skein outbox, whose time
// includes its start. The topics have a history, and the database syncs its commits.
func BenchmarkThroughput(b *testing.B) {
	for _, topics := range []int{1, 10, 100} {
		b.Run(fmt.Sprint("topics=", topics), func(b *testing.B) {
			api := address()
			d, r := newDatabase(b), newRouter(b, "--http", api, process.OpenAPI)
			measure := func(rows int, work func()) float64 {
				d.exec("TRUNCATE skein_outbox")
				d.exec(`INSERT INTO skein_outbox (topic, event, payload)
					SELECT 'room:' || n % $1::int, 'e', json_build_object('text', repeat('x', 100)) FROM generate_series(1, $2::int) n`, topics, rows)
				start := time.Now()
				work()
				return float64(rows) / time.Since(start).Seconds()
			}
			var loop, outbox, runs float64
			for b.Loop() {
				runs++
				loop += measure(500, func() { postOneByOne(b, d, api) })
				outbox += measure(50000, func() {
					reader := d.reader(r.grpc, "--poll", "250ms")
					defer reader.end(syscall.SIGKILL)
					d.awaitNone("id = (SELECT max(id) FROM skein_outbox)")
				})
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(loop/runs, "loop-rows/s")
			b.ReportMetric(outbox/runs, "rows/s")
			b.ReportMetric(outbox/loop, "times")
		})
	}
}

// BenchmarkLatency measures the time from the commit of a single row until a subscriber has it.
func BenchmarkLatency(b *testing.B) {
	d, r := newDatabase(b), newRouter(b)
	d.reader(r.grpc).ready()
	stream := r.stream("room:1")
	var times []float64
	for b.Loop() {
		d.insert("room:1", 1, 1)
		committed := time.Now()
		_, err := stream.Recv()
		must(b, err)
		times = append(times, time.Since(committed).Seconds()*1000)
	}
	slices.Sort(times)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(times[len(times)/2], "p50-ms")
	b.ReportMetric(times[len(times)*99/100], "p99-ms")
}

var (
	deletedRows = flag.Int("deleted-rows", 600_000, "rows that pass behind the snapshot of BenchmarkOldSnapshot")
	commitTime  = flag.Duration("commit-time", 5*time.Second, "time of each measurement of BenchmarkCommits")
)

// slowDisk makes each flush of the log take 2 ms longer.
var slowDisk = []string{"-c", "commit_delay=2000", "-c", "commit_siblings=0"}

// BenchmarkCommits compares the commits of 32 connections that insert a row into the outbox with
// those that insert it into a plain table, without a reader and with one.
func BenchmarkCommits(b *testing.B) {
	d, r := newDatabase(b, slowDisk...), newRouter(b)
	d.exec("CREATE TABLE plain (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, topic text, event text, payload json)")
	measure := func(table string) float64 {
		d.exec("TRUNCATE " + table)
		var commits atomic.Int64
		var connections sync.WaitGroup
		end := time.Now().Add(*commitTime)
		for n := range 32 {
			connections.Go(func() {
				for ; time.Now().Before(end); commits.Add(1) {
					d.exec(fmt.Sprintf(`INSERT INTO %s (topic, event, payload) VALUES ('room:%d', 'e', '{"n": 1}')`, table, n))
				}
			})
		}
		connections.Wait()
		return float64(commits.Load()) / commitTime.Seconds()
	}
	var plain, outbox, read, runs float64
	for b.Loop() {
		runs++
		plain += measure("plain")
		outbox += measure("skein_outbox")
		reader := d.reader(r.grpc, "--poll", "250ms").ready()
		read += measure("skein_outbox")
		reader.end(syscall.SIGTERM)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(plain/runs, "plain-commits/s")
	b.ReportMetric(outbox/plain, "share")
	b.ReportMetric(read/plain, "share-with-reader")
}

// delays returns the sorted milliseconds from the commits of 100 rows until a subscriber has them.
// The rows are about 30 ms apart.
func delays(b *testing.B, d *database, r *router, topic string) (times []float64) {
	stream := r.stream(topic)
	for n := range 100 {
		<-time.After(time.Duration(20+n%20) * time.Millisecond)
		d.insert(topic, 1, 1)
		committed := time.Now()
		_, err := stream.Recv()
		must(b, err)
		times = append(times, time.Since(committed).Seconds()*1000)
	}
	slices.Sort(times)
	return times
}

// BenchmarkSteadyTraffic measures the delay of rows while another topic gets 200 a second.
func BenchmarkSteadyTraffic(b *testing.B) {
	for _, name := range []string{"direct", "pooler"} {
		b.Run(name, func(b *testing.B) {
			d, r := newDatabase(b, slowDisk...), newRouter(b)
			server := d.address
			if name == "pooler" {
				server = d.pooler()
			}
			d.reader(r.grpc, "--database", readerURL(server), "--poll", "250ms").ready()
			var traffic sync.WaitGroup
			var stop atomic.Bool
			defer traffic.Wait()
			defer stop.Store(true)
			traffic.Go(func() {
				for tick := time.Tick(5 * time.Millisecond); !stop.Load(); <-tick {
					d.insert("room:busy", 1, 1)
				}
			})
			for b.Loop() {
				times := delays(b, d, r, "room:1")
				b.ReportMetric(times[50], "p50-ms")
				b.ReportMetric(times[98], "p99-ms")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkOldSnapshot compares the delay of a row before and after many have passed behind an open snapshot.
func BenchmarkOldSnapshot(b *testing.B) {
	for b.Loop() {
		d, r := newDatabase(b), newRouter(b)
		reader := d.reader(r.grpc, "--poll", "250ms").ready()
		before := delays(b, d, r, "plain:1")[50]
		d.begin("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
		d.passRows(reader, *deletedRows)
		after := delays(b, d, r, "plain:2")[50]
		b.ReportMetric(before, "before-ms")
		b.ReportMetric(after, "after-ms")
		b.ReportMetric(after/before, "times")
	}
	b.ReportMetric(0, "ns/op")
}
