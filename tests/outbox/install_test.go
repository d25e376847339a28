//go:build e2e

package outbox

import (
	"bytes"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// block returns the SQL block of a page that begins with start.
func block(tb testing.TB, page, start string) string {
	tb.Helper()
	text, err := os.ReadFile(process.Root() + "/docs/" + page + ".md")
	must(tb, err)
	match := regexp.MustCompile("(?s)```sql\n(" + regexp.QuoteMeta(start) + ".*?)```").FindSubmatch(text)
	if match == nil {
		tb.Fatalf("%s lacks a block with %s", page, start)
	}
	return string(match[1])
}

func printedSchema(tb testing.TB) string {
	sql, err := exec.Command(built("skein"), "outbox", "schema").Output()
	must(tb, err)
	return string(sql)
}

// recipe returns the migration of the reference.
func recipe(tb testing.TB) string {
	return strings.Replace(block(tb, "reference/triggers", "CREATE SCHEMA"), "-- the output of", printedSchema(tb)+"--", 1)
}

func expectOutput(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got the output %q, want %q", got, want)
	}
}

func TestFunctionIsInstalledBesideItsOutbox(t *testing.T) {
	t.Parallel()
	d, schema := newAppServer(t), printedSchema(t)
	format1, err := os.ReadFile("testdata/format1.sql")
	must(t, err)
	format2, _, _ := strings.Cut(schema, "-- The trigger function")
	const inSkein = "CREATE SCHEMA skein; SET LOCAL search_path = skein;"
	migration := recipe(t)
	for name, c := range map[string]struct{ before, parameters, function, outbox string }{
		"format 1":             {inSkein + string(format1), "&schema=skein", "skein", "skein"},
		"format 2":             {inSkein + format2, "&schema=skein", "skein", "skein"},
		"a migration, twice":   {migration + migration, "&schema=skein", "skein", "skein"},
		"public":               {format2, "", "skein", "public"},
		"public, as told":      {format2 + strings.Replace(migration, "= skein;", "= public;", 1), "", "skein", "public"},
		"a name with quotes":   {migration, `&schema=It's%20%22B%22`, `"It's ""B"""`, `"It's ""B"""`},
		"a moved table":        {schema + moveTable(t), "&schema=skein", "skein", "skein"},
		"a renamed schema":     {migration + "ALTER SCHEMA skein RENAME TO b", "&schema=b", "b", "b"},
		"an outdated function": {migration + outdated, "&schema=skein", "skein", "skein"},
	} {
		t.Run(name, func(t *testing.T) {
			s := d.emptyApp(t, "")
			s.exec(c.before)
			expectOutput(t, s.migrate(c.parameters), "the trigger function is "+c.function+".changed()")
			s.exec(strings.Replace(tasks, "skein.", c.function+".", 1), "INSERT INTO tasks VALUES (1, 1)")
			s.expectTopics(c.outbox, "project:1")
			s.expectWarnings()
		})
	}
}

const outdated = `CREATE OR REPLACE FUNCTION skein.changed() RETURNS trigger LANGUAGE plpgsql
	AS 'BEGIN RETURN NULL; END -- Installed by skein outbox'`

func TestStoredFunctionIsUpgradedUnderItsTriggers(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	first, err := os.ReadFile("testdata/changed1.sql")
	must(t, err)
	table, _, _ := strings.Cut(printedSchema(t), "-- The trigger function")
	const inSkein = "CREATE SCHEMA skein; SET LOCAL search_path = skein;"
	for name, c := range map[string]struct{ before, parameters, function, outbox string }{
		"beside its outbox":       {inSkein, "&schema=skein", "skein", "skein"},
		"for an outbox in public": {"", "", "skein", "public"},
		"in public":               {"SET LOCAL ROLE writer;", "", "public", "public"}, // it may not create a schema
	} {
		t.Run(name, func(t *testing.T) {
			s, function := d.emptyApp(t, ""), c.function+".changed"
			s.exec(c.before+table+string(first), strings.Replace(tasks, "skein.changed", function, 1),
				"GRANT EXECUTE ON FUNCTION "+function+" TO stranger")
			expectOutput(t, s.migrate(c.parameters), "the trigger function is "+function+"()")
			current := s.number(`SELECT count(*) FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
				WHERE tgname = 'live' AND prosrc LIKE '%skein.changed_rows_%' AND proconfig::text LIKE '%generic_plan%'
				AND has_function_privilege('stranger', p.oid, 'EXECUTE')`)
			if current != 1 {
				t.Error("the trigger does not call the current function, or a grant is lost")
			}
			s.exec("INSERT INTO tasks VALUES (1, 1), (2, 1), (3, 1), (4, 2)")
			s.expectTopics(c.outbox, "project:1", "project:2")
			s.expectWarnings()
		})
	}
}

func TestFunctionStaysWithItsOutbox(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	s := d.emptyApp(t, "")
	s.migrate("")
	s.exec(tasks, recipe(t), "INSERT INTO tasks VALUES (1, 1)")
	s.expectWarnings("keeps publishing to public.skein_outbox")
	s.expectTopics("public", "project:1")
	output := s.migrateWithCode("&schema=skein", 1)
	expectOutput(t, output, "warning: skein.changed() keeps publishing to public.skein_outbox")
	s.exec("DROP TABLE public.skein_outbox")
	s.migrate("&schema=skein")
	s.follow(change{"DELETE FROM tasks", "project:1", ""})

	// The outbox in public is older than the function.
	s = d.emptyApp(t, "")
	s.migrate("")
	s.exec("DROP SCHEMA skein CASCADE", recipe(t), tasks)
	s.expectWarnings("not to public.skein_outbox")
	s.exec("DROP TABLE skein.skein_outbox")
	s.migrate("")
	s.exec("INSERT INTO tasks VALUES (1, 1)")
	s.expectTopics("public", "project:1")
}

func TestSchemaLocksOnlyAnOutdatedOutbox(t *testing.T) {
	t.Parallel()
	s, migration := newAppServer(t).app(t), recipe(t)
	locks := func() int {
		s.exec("BEGIN", migration)
		defer s.exec("COMMIT")
		return s.number("SELECT count(*) FROM pg_locks WHERE relation = 'skein.skein_outbox'::regclass")
	}
	for _, damage := range []string{
		"DROP INDEX skein.skein_outbox_commits",
		"DROP TRIGGER skein_outbox_correct ON skein.skein_outbox",
		"ALTER TABLE skein.skein_outbox DISABLE TRIGGER skein_outbox_insert",
	} {
		s.exec(damage)
		if first, second := locks(), locks(); first == 0 || second != 0 {
			t.Errorf("after %s, the repair took %d locks, and the next run %d", damage, first, second)
		}
	}

	app := s.as("postgres")
	s.exec("BEGIN", migration)
	app.exec("SET lock_timeout = 1; INSERT INTO skein.skein_outbox (topic, event) VALUES ('room:1', 'e')")
	s.follow(change{"COMMIT", "room:1", ""})
}

func TestTwoOutboxesGetTheSameTopic(t *testing.T) {
	t.Parallel()
	s := newAppServer(t).app(t)
	s.migrate("&schema=second")
	s.exec(tasks+strings.NewReplacer("live", "other", "skein.", "second.").Replace(live("tasks", "'project:1'")),
		"INSERT INTO tasks VALUES (1, 1)")
	s.expectTopics("skein", "project:1")
	s.expectTopics("second", "project:1")
	s.follow(change{"DROP TABLE second.skein_outbox; DELETE FROM tasks", "project:1", "second.skein_outbox is gone"})
}

func TestInstallationBlocksNoWriteAndRunsConcurrently(t *testing.T) {
	t.Parallel()
	s := newAppServer(t).app(t)
	s.exec(tasks)
	for _, before := range []string{outdated, "DROP FUNCTION skein.changed CASCADE"} {
		s.exec(before, "BEGIN; LOCK tasks, skein.skein_outbox IN ROW EXCLUSIVE MODE")
		var migrations []*program
		for range 6 {
			migrations = append(migrations, s.startMigration("&schema=skein"))
		}
		for _, p := range migrations {
			p.end(0)
			const want = "the trigger function is skein.changed()\nskein_outbox has format 2\n"
			if got := p.output.String(); got != want {
				t.Errorf("got the output %q, want %q", got, want)
			}
		}
		s.exec("COMMIT")
	}
}

func TestInstallationByOtherRoles(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	s := d.app(t)
	s.exec("GRANT USAGE ON SCHEMA skein TO stranger")
	expectOutput(t, s.migrate("&schema=skein&role=stranger"), "the trigger function is skein.changed()")
	s.exec("DROP FUNCTION skein.changed")
	expectOutput(t, s.migrateWithCode("&schema=skein&role=stranger", 1), "warning: cannot install the trigger function")

	// The function of a superuser would give its rights to the triggers of the outbox's owner.
	s.as("postgres").migrate("&schema=skein")
	if s.number("SELECT count(*) FROM pg_proc WHERE proname = 'changed' AND proowner = 'app'::regrole") != 1 {
		t.Error("the function does not belong to the owner of the table")
	}

	admin := s.as("postgres")
	admin.exec(tasks, "CREATE ROLE heir; GRANT USAGE ON SCHEMA skein TO heir",
		"ALTER TABLE skein.skein_outbox OWNER TO heir")
	admin.follow(change{"INSERT INTO tasks VALUES (1, 1)", "", "app may not insert"})
	admin.migrate("&schema=skein")
	admin.follow(change{"DELETE FROM tasks", "project:1", ""})

	s = d.app(t)
	s.exec("DROP FUNCTION skein.changed; CREATE FUNCTION skein.changed() RETURNS int LANGUAGE sql AS 'SELECT 7'")
	expectOutput(t, s.migrate("&schema=skein"), "another function is named skein.changed()")
	if s.number("SELECT skein.changed()") != 7 {
		t.Error("the application's function was replaced")
	}

	// The function is never in public, and the remedies of the reference work.
	d.exec("CREATE ROLE skein")
	s = d.emptyApp(t, "")
	expectOutput(t, s.migrateWithCode("&role=writer", 1), "would receive the new tables of the role skein")
	d.exec("DROP ROLE skein")
	expectOutput(t, s.migrateWithCode("&role=writer", 1), "warning: cannot install the trigger function skein.changed()")
	if s.number("SELECT count(*) FROM pg_proc WHERE proname = 'changed'") != 0 {
		t.Error("the function is in another schema")
	}
	s.exec("CREATE SCHEMA skein AUTHORIZATION writer")
	expectOutput(t, s.migrate("&role=writer"), "the trigger function is skein.changed()")
}

// restore copies the database into a new one. options are those of pg_dump.
func (s *session) restore(t *testing.T, d *database, options ...string) *session {
	restored := d.emptyApp(t, "")
	dump, err := exec.Command(installed(t, "/usr/lib/postgresql/*/bin/pg_dump"), append(options, s.url)...).Output()
	must(t, err)
	restore := exec.Command(installed(t, "/usr/lib/postgresql/*/bin/psql"), "-v", "ON_ERROR_STOP=1",
		restored.as("postgres").url)
	restore.Stdin = bytes.NewReader(dump)
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return restored
}

func TestRestoreWithoutPrivilegesLetsNoStrangerPublish(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	s := d.emptyApp(t, "")
	s.migrate("")
	s.restore(t, d, "--no-privileges", "--no-owner").expectError(
		"SET LOCAL ROLE stranger; CREATE TEMP TABLE own (id int);"+live("own", "'all'"), "permission denied for schema")
}

func TestTriggersSurviveARestore(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	s := d.app(t)
	s.follow(change{tasks + "INSERT INTO tasks VALUES (1, 1)", "project:1", ""})
	restored := s.restore(t, d)
	restored.follow(change{"UPDATE tasks SET project_id = 2", "project:1|project:2", ""})
	if restored.number("SELECT has_function_privilege('stranger', 'skein.changed()', 'EXECUTE')::int") != 0 {
		t.Error("every role can attach the restored function")
	}
}

func TestReaderNeedsNoFunction(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s := r.subscribe()
	d.exec("DROP SCHEMA skein CASCADE")
	d.reader(r.grpc).ready()
	d.insert("room:1", 1, 1)
	d.awaitNone("true")
	d.migrate().end(0)
	d.exec("CREATE TABLE t (id int);" + live("t", "'room:{id}'") + "INSERT INTO t VALUES (1), (1)")
	d.awaitNone("true")
	s.await("room:1", 2)
}
