//go:build e2e

package outbox

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// session is a connection of the role app, which owns its database but is no superuser.
type session struct {
	tb       testing.TB
	url      string
	conn     *pgx.Conn
	warnings []string
}

// newAppServer starts a server with the role app, which can become the roles writer and stranger.
func newAppServer(tb testing.TB, args ...string) *database {
	d := newDatabase(tb, args...)
	d.exec("CREATE ROLE writer; CREATE ROLE stranger; CREATE USER app IN ROLE writer, stranger")
	return d
}

var databases atomic.Int32

// emptyApp creates a database without an outbox. options are those of CREATE DATABASE.
func (d *database) emptyApp(tb testing.TB, options string) *session {
	name := fmt.Sprint("app", databases.Add(1))
	_, err := d.pool.Exec(tb.Context(), "CREATE DATABASE "+name+" OWNER app TEMPLATE template0 "+options)
	must(tb, err)
	s := connect(tb, "postgres://app@"+d.address+"/"+name+"?client_encoding=UTF8")
	s.as("postgres").exec("GRANT ALL ON SCHEMA public TO public") // as before PostgreSQL 15
	return s
}

// app creates a database whose outbox is in the schema skein.
func (d *database) app(tb testing.TB) *session {
	s := d.emptyApp(tb, "")
	s.migrate("&schema=skein")
	return s
}

func connect(tb testing.TB, url string) *session {
	s := &session{tb: tb, url: url}
	config, err := pgx.ParseConfig(url)
	must(tb, err)
	config.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol
	config.OnNotice = func(_ *pgconn.PgConn, notice *pgconn.Notice) {
		if notice.Severity == "WARNING" {
			s.warnings = append(s.warnings, notice.Message)
		}
	}
	s.conn, err = pgx.ConnectConfig(tb.Context(), config)
	must(tb, err)
	tb.Cleanup(func() { s.conn.Close(context.Background()) })
	return s
}

// as opens another session in the same database.
func (s *session) as(user string) *session {
	return connect(s.tb, strings.Replace(s.url, "//app@", "//"+user+"@", 1))
}

func (s *session) startMigration(parameters string) *program {
	return launch(s.tb, nil, syscall.SIGKILL, built("skein"), "outbox", "migrate", "--database", s.url+parameters)
}

// migrate returns the output of a migration that must succeed.
func (s *session) migrate(parameters string) string {
	s.tb.Helper()
	return s.migrateWithCode(parameters, 0)
}

func (s *session) migrateWithCode(parameters string, want int) string {
	s.tb.Helper()
	p := s.startMigration(parameters)
	if code := p.end(0); code != want {
		s.tb.Fatalf("got the exit code %d, want %d", code, want)
	}
	return p.output.String()
}

func (s *session) exec(statements ...string) {
	s.tb.Helper()
	for _, sql := range statements {
		if _, err := s.conn.Exec(s.tb.Context(), sql); err != nil {
			s.tb.Fatalf("%.300s: %v", sql, err)
		}
	}
}

func (s *session) expectError(sql, want string) {
	s.tb.Helper()
	if _, err := s.conn.Exec(s.tb.Context(), sql); err == nil || !strings.Contains(err.Error(), want) {
		s.tb.Errorf("%s: got the error %v, want %q", sql, err, want)
	}
}

func (s *session) number(sql string) (n int) {
	s.tb.Helper()
	must(s.tb, s.conn.QueryRow(s.tb.Context(), sql).Scan(&n))
	return n
}

// expectTopics empties the outbox of a schema, and compares its topics in any order.
func (s *session) expectTopics(schema string, want ...string) {
	s.tb.Helper()
	rows, err := s.conn.Query(s.tb.Context(), "DELETE FROM "+schema+".skein_outbox RETURNING topic")
	must(s.tb, err)
	got, err := pgx.CollectRows(rows, pgx.RowTo[string])
	must(s.tb, err)
	slices.Sort(got)
	if want = slices.Sorted(slices.Values(want)); !slices.Equal(got, want) {
		s.tb.Errorf("got the topics %.100q, want %.100q", got, want)
	}
}

// expectWarnings compares the warnings since its last call with a part of each.
func (s *session) expectWarnings(want ...string) {
	s.tb.Helper()
	if !slices.EqualFunc(s.warnings, want, strings.Contains) {
		s.tb.Errorf("got the warnings %q, want %q", s.warnings, want)
	}
	s.warnings = nil
}

// live returns the usual trigger.
func live(table, arguments string) string {
	return "CREATE TRIGGER live AFTER INSERT OR UPDATE OR DELETE ON " + table +
		" FOR EACH ROW EXECUTE FUNCTION skein.changed(" + arguments + ");"
}

// tasks creates a live table.
var tasks = "CREATE TABLE tasks (id int PRIMARY KEY, project_id int, assignee_id text, title text);" +
	live("tasks", "'project:{project_id}', 'user:{assignee_id}'")
