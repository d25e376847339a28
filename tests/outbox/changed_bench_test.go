//go:build e2e

package outbox

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// BenchmarkTrigger makes the same writes to a table with skein.changed, and to one without it. The database
// syncs its commits.
func BenchmarkTrigger(b *testing.B) {
	const rows = "INSERT INTO TABLE_NAME (project_id, assignee_id, title) SELECT %s, 'ada', 'Draw a logo' " +
		"FROM generate_series(1, %d) n"
	for _, c := range []struct {
		name, project    string
		statements, rows int
	}{
		{"single writes", "1", 2000, 1},
		{"import into one topic", "1", 1, 100_000},
		{"import into many", "n", 1, 100_000},
	} {
		b.Run(c.name, func(b *testing.B) {
			s := newAppServer(b).app(b)
			s.exec(`CREATE TABLE plain (id serial PRIMARY KEY, project_id int, assignee_id text, title text);
				CREATE INDEX ON plain (project_id); CREATE TABLE tasks (LIKE plain INCLUDING ALL);` +
				live("tasks", "'project:{project_id}', 'user:{assignee_id}'"))
			took, written := map[string]time.Duration{}, 0
			for b.Loop() {
				s.exec("TRUNCATE plain, tasks, skein.skein_outbox")
				for range c.statements {
					for _, table := range []string{"plain", "tasks"} {
						start := time.Now()
						s.exec(strings.Replace(fmt.Sprintf(rows, c.project, c.rows), "TABLE_NAME", table, 1))
						took[table] += time.Since(start)
					}
					written += c.rows
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(took["tasks"])/float64(took["plain"]), "times")
			b.ReportMetric(float64((took["tasks"]-took["plain"]).Microseconds())/float64(written), "added-µs/row")
		})
	}
}
