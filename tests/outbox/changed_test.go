//go:build e2e

package outbox

import (
	"strings"
	"testing"
)

// change is SQL with the topics that it publishes, separated by |, and a part of each of its warnings.
type change struct{ sql, topics, warnings string }

func split(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == '|' })
}

// follow runs each statement that ends with a semicolon and a newline on its own.
func (s *session) follow(changes ...change) {
	s.tb.Helper()
	for _, c := range changes {
		failed := s.tb.Failed()
		s.exec(strings.Split(c.sql, ";\n")...)
		s.expectTopics("skein", split(c.topics)...)
		s.expectWarnings(split(c.warnings)...)
		if s.tb.Failed() && !failed {
			s.tb.Log("after", c.sql)
		}
	}
}

// forced runs sql while row-level security applies to the owner of the outbox.
func forced(sql string) string {
	const alter = "ALTER TABLE skein.skein_outbox "
	return alter + "FORCE ROW LEVEL SECURITY;" + sql + ";" + alter + "NO FORCE ROW LEVEL SECURITY"
}

func TestChangedPublishes(t *testing.T) {
	t.Parallel()
	d := newAppServer(t, "-c", "max_prepared_transactions=1")
	const first = "INSERT INTO tasks VALUES (1, 1, 'ada');"
	for name, changes := range map[string][]change{
		"the topics of the old and the new row": {
			{tasks + first, "project:1|user:ada", ""},
			{"UPDATE tasks SET title = 'a'", "project:1|user:ada", ""},
			{"UPDATE tasks SET project_id = 2, assignee_id = NULL", "project:1|project:2|user:ada", ""},
			{"UPDATE tasks SET title = title", "", ""},
			{"INSERT INTO tasks VALUES (1, 3) ON CONFLICT (id) DO UPDATE SET project_id = 3", "project:2|project:3", ""},
			{"DELETE FROM tasks", "project:3", ""},
			{"INSERT INTO tasks VALUES (2)", "", ""},
		},
		"once in each transaction of a session": {
			{tasks + first + "UPDATE tasks SET title = 'a'; DELETE FROM tasks", "project:1|user:ada", ""},
			{first + "\nDELETE FROM tasks", "project:1|project:1|user:ada|user:ada", ""},
			{"DO 'BEGIN INSERT INTO tasks VALUES (1, 1); COMMIT; DELETE FROM tasks; END'", "project:1|project:1", ""},
			{"BEGIN;" + first + "ROLLBACK", "", ""},
			{"BEGIN;" + first + "PREPARE TRANSACTION 'late';\nINSERT INTO tasks VALUES (2, 1)", "project:1", ""},
			{"COMMIT PREPARED 'late'", "project:1|user:ada", ""},
		},
		"again after the first message was rolled back": {
			{tasks, "", ""},
			{"BEGIN; SAVEPOINT s;" + first + "ROLLBACK TO s; INSERT INTO tasks VALUES (2, 1); COMMIT", "project:1", ""},
			{"BEGIN; SAVEPOINT s;" + first + "RELEASE s; DELETE FROM tasks; COMMIT", "project:1|user:ada", ""},
			{`DO $$BEGIN BEGIN ` + first + ` RAISE 'no'; EXCEPTION WHEN others THEN
				END; INSERT INTO tasks VALUES (2, 1); END$$`, "project:1", ""},
		},
		"nothing for an equal row whose types lack equality": {
			{"CREATE TABLE t (id int, j json, p point, f float8, n numeric);" + live("t", "'t:{id}'") +
				`INSERT INTO t VALUES (1, '{"nul": "\u0000", "huge": 1e999999}', '(1,2)', 'NaN', 1.0)`, "t:1", ""},
			{"UPDATE t SET j = j, p = '(1,2)', f = 'NaN'", "", ""},
			{"UPDATE t SET p = '(1,3)'", "t:1", ""},
			{"UPDATE t SET n = 1.00", "t:1", ""},
		},
		"for a row with large values": {
			{tasks + "INSERT INTO tasks SELECT 1, 1, NULL, string_agg(md5(n::text), '') FROM generate_series(1, 1e5) n",
				"project:1", ""},
			{"UPDATE tasks SET title = title || ''", "", ""},
			{"UPDATE tasks SET title = title || '!'", "project:1", ""},
			{"DELETE FROM tasks", "project:1", ""},
		},
		"values as an application writes them": {
			{`CREATE EXTENSION citext; CREATE TYPE mood AS ENUM ('so so'); CREATE DOMAIN flag AS boolean;
				CREATE TABLE t (b bigint, u uuid, n numeric, y bool, f flag, c citext, m mood, p char(5), d date);` +
				live("t", "'{b}', '{u}', '{n}', '{y}:{f}', '{c}', '{m}', '{p}!', '{d}'") + `SET datestyle = German;
				INSERT INTO t VALUES (9007199254740993, 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11', 1.50, true, false,
				'Ada', 'so so', 'ab', '2030-01-02')`,
				"9007199254740993|a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|1.50|true:false|Ada|so so|ab!|2030-01-02", ""},
		},
		"names and values as text": {
			{`CREATE TABLE "T t" ("ownerId" text COLLATE "POSIX", "a ""b"" %s'" text, "select" int, count int);` +
				live(`"T t"`, `'%s''\:{ownerId}:{a "b" %s''}:{ownerId}', '{select}{count}', 'all', 'all'`) +
				`INSERT INTO "T t" VALUES ('{count} ü', '''; %I', 1, 2)`, `%s'\:{count} ü:'; %I:{count} ü|12|all`, ""},
		},
		"the other topics after a migration": {
			{tasks + first, "project:1|user:ada", ""},
			{"ALTER TABLE tasks ALTER project_id TYPE text, DROP title, ADD done bool; UPDATE tasks SET done = true",
				"project:1|user:ada", ""},
			{"ALTER TABLE tasks RENAME assignee_id TO owner; UPDATE tasks SET id = 2", "project:1", "column assignee_id"},
			{"ALTER TABLE tasks DROP project_id; INSERT INTO tasks SELECT generate_series(3, 500)", "",
				"live on public.tasks|column assignee_id"},
			{"ALTER TABLE tasks ADD project_id int DEFAULT 7; DELETE FROM tasks", "project:7", "column assignee_id"},
		},
		"no function or system column in place of a column": {
			{"CREATE TABLE t (id int);" + live("t", "'{to_json}', '{count}', '{ctid}', '{ID}'") +
				"INSERT INTO t VALUES (1)", "", `to_json|count|ctid|"ID"`},
		},
		"no topic that Skein would reject": {
			{"CREATE TABLE t (name text);" + live("t", "'{name}'") + "INSERT INTO t VALUES (''), ('phoenix'), ('ok')",
				"ok", "invalid topic"},
			{"INSERT INTO t SELECT repeat('ü', 512) || n FROM generate_series(1, 500) n", "", "invalid topic"},
			{"INSERT INTO t VALUES (repeat('ü', 512))", strings.Repeat("ü", 512), ""},
		},
		"no malformed topic": {
			{"CREATE TABLE t (id int);" + live("t", "'', 'a:{id', 'a:id}', '{}', '{{id}}', '}id{', 'ok'") +
				"INSERT INTO t VALUES (1), (2)", "ok", "'' is not|'a:{id'|'a:id}'|'{}'|'{{id}}'|'}id{'"},
			{"CREATE TABLE u ();" + live("u", "") + "INSERT INTO u DEFAULT VALUES", "", "names no topic"},
		},
		"for partitions and cascades": {
			{`CREATE TABLE projects (id int PRIMARY KEY); INSERT INTO projects VALUES (1), (2);
				CREATE TABLE t (id int, project_id int REFERENCES projects ON DELETE CASCADE) PARTITION BY LIST (id);
				CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1); CREATE TABLE t2 (project_id int, id int);` +
				live("t", "'project:{project_id}'") + `ALTER TABLE t ATTACH PARTITION t2 DEFAULT;
				INSERT INTO t VALUES (1, 1)`, "project:1", ""},
			{"UPDATE t SET id = 5, project_id = 2", "project:1|project:2", ""},
			{"DELETE FROM projects", "project:2", ""},
		},
		"for a role without rights, under forced row security": {
			{tasks + `ALTER TABLE tasks ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
				CREATE POLICY blind ON tasks FOR INSERT WITH CHECK (true); GRANT INSERT ON tasks TO writer`, "", ""},
			{"SET LOCAL ROLE writer;" + first, "project:1|user:ada", ""},
		},
		"as far as forced row security on the outbox allows": {
			{tasks + "ALTER TABLE skein.skein_outbox ENABLE ROW LEVEL SECURITY", "", ""},
			{forced(first + "INSERT INTO tasks VALUES (2, 2)"), "", "NO FORCE ROW LEVEL SECURITY"},
			{"CREATE POLICY p ON skein.skein_outbox WITH CHECK (topic LIKE 'user:%')", "", ""},
			{forced("UPDATE tasks SET title = 'a'"), "user:ada", "row-level security rejects it"},
			{"ALTER POLICY p ON skein.skein_outbox WITH CHECK (topic = current_setting('app.tenant'))", "", ""},
			{forced("DELETE FROM tasks"), "", "app.tenant"},
		},
		"every topic of rows that resemble earlier ones": {
			{"CREATE TABLE t (gone int, a text, k text, z text); ALTER TABLE t DROP gone;" + live("t", "'}', 't:{k}'") +
				`INSERT INTO t (a, k) VALUES ('', '1'), ('x,1', '2'), ('x,1', '3'), ('",1,"', '4'), ('",1,"', '5'),
				('\', '6'), ('\', '7'), ('', NULL), ('', ''), ('', 'a b'), ('', 'a c')`,
				"t:1|t:2|t:3|t:4|t:5|t:6|t:7|t:|t:a b|t:a c", "'}' is not"},
			{"UPDATE t SET k = '0'", "t:0|t:1|t:2|t:3|t:4|t:5|t:6|t:7|t:|t:a b|t:a c", "'}' is not"},
		},
		"for a repeated row after a rollback, a migration, or in another trigger": {
			{"CREATE TABLE t (a int, b int);" + live("t", "'t:{a}'"), "", ""},
			{`BEGIN; INSERT INTO t VALUES (0); SAVEPOINT s; INSERT INTO t VALUES (1), (1); ROLLBACK TO s;` +
				"INSERT INTO t VALUES (1); COMMIT", "t:0|t:1", ""},
			{"INSERT INTO t VALUES (1, 2), (1, 2); ALTER TABLE t RENAME a TO c; ALTER TABLE t RENAME b TO a;" +
				"INSERT INTO t VALUES (1, 2)", "t:1|t:2", ""},
			{"CREATE TABLE u (a int);" + live("u", "'u:{a}'") + "INSERT INTO u VALUES (1), (1); DROP TRIGGER live ON u;" +
				live("u", "'v:{a}'") + "INSERT INTO u VALUES (1)", "u:1|v:1", ""},
		},
		"from other kinds of triggers, which keep their writes": {
			{`CREATE TABLE t (id int); CREATE TRIGGER live BEFORE INSERT OR UPDATE OR DELETE ON t
				FOR EACH ROW EXECUTE FUNCTION skein.changed('t:{id}'); INSERT INTO t VALUES (1)`, "t:1", ""},
			{"UPDATE t SET id = 2", "t:1|t:2", ""},
			{"DELETE FROM t", "t:2", ""},
			{"DELETE FROM t", "", ""},
			{"CREATE TRIGGER once AFTER UPDATE OR TRUNCATE ON t EXECUTE FUNCTION skein.changed('all', 't:{id}')", "", ""},
			{"TRUNCATE t", "all", "FOR EACH ROW"},
			{"UPDATE t SET id = 3", "all", "FOR EACH ROW"},
		},
		"only for a new name, as in the reference": {
			{`CREATE TABLE users (name text, seen int, prefs json); INSERT INTO users VALUES ('Ada', 0, '["\u0000"]');` +
				block(t, "reference/triggers", "CREATE OR REPLACE TRIGGER live AFTER UPDATE OF name"), "", ""},
			{"UPDATE users SET seen = 1", "", ""},
			{"UPDATE users SET name = 'Ada L.'", "users", ""},
			{"ALTER TABLE users RENAME name TO full_name; UPDATE users SET full_name = 'Ada'", "users", ""},
		},
		"a warning for a generated column before an insert": {
			{"CREATE TABLE t (n int, g int GENERATED ALWAYS AS (n + 1) STORED);" +
				strings.Replace(live("t", "'t:{g}'"), "AFTER", "BEFORE", 1), "", ""},
			{"INSERT INTO t VALUES (1)", "", "needs the generated column g"},
			{"DELETE FROM t", "t:2", ""},
		},
		"for a column whose name looks like a placeholder": {
			{`CREATE TABLE t ("FIELD $2 %s?" int);` + live("t", "'t:{FIELD $2 %s?}'"), "", ""},
			{"INSERT INTO t VALUES (1)", "t:1", ""},
		},
		"after the rename of the reference": {
			{tasks + block(t, "reference/triggers", "ALTER TABLE tasks RENAME") + first, "project:1|user:ada", ""},
		},
	} {
		t.Run(name, func(t *testing.T) { d.app(t).follow(changes...) })
	}
}

func TestChangedWarnsOfAVirtualColumn(t *testing.T) {
	t.Parallel()
	s := newAppServer(t).app(t)
	s.exec("CREATE TABLE t (n int);" + live("t", "'t:{g}', 'n:{n}'"))
	version := s.number("SELECT current_setting('server_version_num')::int")
	if version >= 180000 {
		s.exec("ALTER TABLE t ADD g int GENERATED ALWAYS AS (n + 1)")
	} else { // An older server gets what a trigger sees of such a column: NULL, and its entry in the catalog.
		s.as("postgres").exec("ALTER TABLE t ADD g int",
			"UPDATE pg_attribute SET attgenerated = 'v' WHERE attrelid = 't'::regclass AND attname = 'g'")
	}

	s.follow(
		change{"INSERT INTO t VALUES (1), (1), (1), (2)", "n:1|n:2", "needs the virtual column g"},
		change{"UPDATE t SET n = 3", "n:1|n:2|n:3", "needs the virtual column g"},
		change{"DELETE FROM t", "n:3", "needs the virtual column g"},
	)
}

func TestChangedInOtherEncodings(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	for encoding, invalid := range map[string]string{"LATIN1": "repeat('ü', 513)", "SQL_ASCII": `E'\xff'`} {
		s := d.emptyApp(t, "ENCODING "+encoding)
		s.migrate("&schema=skein")
		s.follow(change{
			"CREATE TABLE t (name text);" + live("t", "'{name}'") + "INSERT INTO t VALUES ('ü'), (" + invalid + ")",
			"ü", "invalid topic",
		})
	}
}

func TestChangedBesideOtherSessions(t *testing.T) {
	t.Parallel()
	s := newAppServer(t).app(t)
	s.exec(tasks)
	other := s.as("postgres")

	// They publish the same topics in opposite orders, and neither waits for the other or conflicts with it.
	const begin = "BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL lock_timeout = 1;"
	s.exec(begin + "INSERT INTO tasks VALUES (1, 1)")
	other.exec(begin + "INSERT INTO tasks VALUES (2, 2)")
	s.exec("INSERT INTO tasks VALUES (3, 2)")
	other.exec("INSERT INTO tasks VALUES (4, 1)", "COMMIT")
	s.follow(change{"COMMIT", "project:1|project:1|project:2|project:2", ""})

	other.exec("SET session_replication_role = replica; INSERT INTO tasks VALUES (5, 5)")
	other.exec("ALTER TABLE tasks ENABLE ALWAYS TRIGGER live; INSERT INTO tasks VALUES (6, 6)")
	s.expectTopics("skein", "project:6")

	// This snapshot still shows the column.
	s.exec("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
	other.exec("ALTER TABLE tasks RENAME assignee_id TO owner")
	s.follow(change{"INSERT INTO tasks VALUES (7, 7, 'ada'); COMMIT", "project:7", "column assignee_id"})

	// In this snapshot, project_id is still the second column.
	s.exec("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
	other.exec("ALTER TABLE tasks DROP id")
	s.follow(change{"INSERT INTO tasks VALUES (1), (2), (3); COMMIT", "project:1|project:2|project:3", "assignee_id"})
}

// Each dynamic statement is planned again, which is what makes a row expensive.
func TestChangedPlansNoStatementForARepeatedRow(t *testing.T) {
	t.Parallel()
	s := newAppServer(t, "-c", "shared_preload_libraries=pg_stat_statements", "-c", "pg_stat_statements.track=all",
		"-c", "pg_stat_statements.track_planning=on").app(t)
	admin := s.as("postgres")
	s.exec("CREATE TYPE mood AS ENUM ('fine'); CREATE TABLE t (title text, id int, mood mood);" +
		live("t", "'{mood}:{id}'"))
	admin.exec("CREATE EXTENSION pg_stat_statements; SELECT pg_stat_statements_reset()")
	s.follow(change{"INSERT INTO t SELECT 'a, b' || n, n % 2, 'fine' FROM generate_series(1, 1000) n",
		"fine:0|fine:1", ""})
	if plans := admin.number("SELECT sum(plans) FROM pg_stat_statements"); plans == 0 || plans > 100 {
		t.Errorf("1,000 rows with two topics needed %d plans", plans)
	}
}

func TestChangedRefusesToStandInForAWrite(t *testing.T) {
	t.Parallel()
	s := newAppServer(t).app(t)
	s.exec(tasks + `CREATE VIEW v AS SELECT id FROM tasks;
		CREATE TRIGGER live INSTEAD OF INSERT ON v FOR EACH ROW EXECUTE FUNCTION skein.changed('all')`)
	s.expectError("INSERT INTO v VALUES (1)", "attach it to the tables")
}

func TestChangedInAnImport(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	for _, c := range []struct {
		name, project string
		topics        int
	}{{"one topic", "1", 1}, {"alternating topics", "n % 5000", 5000}, {"a topic for each row", "n", 100_000}} {
		t.Run(c.name, func(t *testing.T) {
			s := d.app(t)
			s.exec("CREATE TABLE t (project_id int);" + live("t", "'project:{project_id}'"))
			s.exec("BEGIN; INSERT INTO t SELECT " + c.project + " FROM generate_series(1, 100000) n")
			// Each subtransaction that writes has its own xmin.
			rows := s.number("SELECT count(*) FROM skein.skein_outbox")
			writers := s.number("SELECT count(DISTINCT xmin::text) FROM skein.skein_outbox")
			if rows != c.topics || writers != 1 {
				t.Errorf("got %d messages from %d transactions, want %d from 1", rows, writers, c.topics)
			}
			bytes := s.number(`SELECT sum(octet_length(current_setting(prefix || n, true)))
				FROM generate_series(0, 63) n, unnest('{skein.changed_,skein.changed_rows_}'::text[]) prefix`)
			if bytes > 1<<19 {
				t.Errorf("the transaction remembers its topics in %d bytes", bytes)
			}
			s.exec("COMMIT")
		})
	}
}

func TestChangedGivesNoRightsAway(t *testing.T) {
	t.Parallel()
	s := newAppServer(t).emptyApp(t, "")
	s.exec("ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO stranger")
	s.migrate("&schema=skein")
	s.exec("GRANT USAGE ON SCHEMA skein TO public")
	own := "SET LOCAL ROLE stranger; CREATE TEMP TABLE own (id int);" + live("own", "'all'")
	s.expectError(own, "permission denied for function")
	s.exec("GRANT EXECUTE ON FUNCTION skein.changed TO public") // as after a restore without privileges
	s.exec(strings.ReplaceAll(block(t, "reference/triggers", "GRANT USAGE"), "migrator", "writer"))
	s.migrate("&schema=skein")
	s.expectError(own, "permission denied for function")

	// A role that may attach the function still cannot make it run that role's code.
	s.follow(change{`SET LOCAL ROLE writer; CREATE TYPE mood AS ENUM ('fine');
		CREATE FUNCTION as_json(mood) RETURNS json LANGUAGE plpgsql AS $$BEGIN RAISE 'ran as %', user; END$$;
		CREATE FUNCTION as_text(mood) RETURNS text LANGUAGE plpgsql AS $$BEGIN RAISE 'ran as %', user; END$$;
		CREATE FUNCTION public.concat(mood) RETURNS text LANGUAGE sql AS 'SELECT as_text($1)';
		CREATE CAST (mood AS json) WITH FUNCTION as_json; CREATE CAST (mood AS text) WITH FUNCTION as_text AS IMPLICIT;
		CREATE TABLE moods (mood mood);` + live("moods", "'{mood}', '{to_json}'") + `
		CREATE TEMP TABLE pg_attribute (); CREATE DOMAIN pg_temp.text AS pg_catalog.text CHECK (false);
		INSERT INTO moods VALUES ('fine'), ('fine'), ('fine'); DISCARD TEMP`, "fine", "to_json"})
}
