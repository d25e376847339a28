//go:build e2e

package outbox

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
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
			d, r := newDatabase(b), newRouter(b, "--http", api)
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
