//go:build e2e

package outbox

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// storedRecipe returns the migration of the reference with an earlier function from testdata.
func storedRecipe(t *testing.T, file string) string {
	function, err := os.ReadFile("testdata/" + file)
	must(t, err)
	return regexp.MustCompile(`(?s)-- The trigger function.*\$install\$;`).
		ReplaceAllLiteralString(recipe(t), string(function))
}

// carry runs sql with a command of testdata/carriers.
func (s *session) carry(t *testing.T, d *database, command, sql string) {
	p := newProject(t, d, "carriers", "")
	must(t, os.WriteFile(p.folder+"/migration.sql", []byte(sql), 0o600))
	url, _, _ := strings.Cut(s.url, "?")
	p.run("DATABASE_URL=" + url + " " + command)
}

// sources returns a hash of the functions in the schema skein.
func (s *session) sources() int {
	return s.number("SELECT sum(hashtext(prosrc)) FROM pg_proc WHERE pronamespace = 'skein'::regnamespace")
}

// edit removes a pattern from the stored trigger function.
func (s *session) edit(pattern string) {
	s.exec(`DO $$BEGIN
		EXECUTE regexp_replace(pg_get_functiondef('skein.changed'::regproc), '` + pattern + `', '', 'gn');
	END$$`)
}

func (s *session) reader(r *router) *program {
	return serve(s.tb, "skein", "outbox", "--database", s.url+"?schema=skein", "--router", r.grpc).ready()
}

func TestSchemaSurvivesMigrationTools(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	want := d.app(t).sources()
	for _, command := range []string{
		"node migrate.mjs knex",
		"node migrate.mjs knex-named",
		"node migrate.mjs sequelize",
		"node migrate.mjs sequelize-named",
		"/usr/bin/python3 migrate.py text",
		"/usr/bin/python3 migrate.py parameters",
		"/usr/bin/ruby migrate.rb",
	} {
		s := d.emptyApp(t, "")
		s.carry(t, d, command, recipe(t)+tasks)
		if s.sources() != want {
			t.Errorf("%s has altered a function", command)
		}
		s.follow(change{"INSERT INTO tasks VALUES (1, 1, 'ada')", "project:1|user:ada", ""})
	}
}

func TestRecipeKeepsTheSearchPathOfItsSession(t *testing.T) {
	t.Parallel()
	s := newAppServer(t).emptyApp(t, "")
	s.exec(`CREATE SCHEMA "My app"; SET search_path = "My app"; CREATE TABLE t (id int)`)
	s.exec(recipe(t) + live("t", "'t:{id}'"))
	s.follow(change{"INSERT INTO t VALUES (1)", "t:1", ""})
}

func TestFunctionWithoutCommentsIsUpdated(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	want := d.app(t).sources()
	for _, sql := range []string{storedRecipe(t, "changed1.sql"), storedRecipe(t, "changed2.sql"), recipe(t)} {
		s := d.emptyApp(t, "")
		s.exec(sql, tasks)
		s.edit("--.*")
		s.follow(change{"INSERT INTO tasks VALUES (1, 1)", "project:1", ""})

		expectOutput(t, s.migrate("&schema=skein"), "the trigger function is skein.changed()")
		if s.sources() != want {
			t.Error("the function is not the current one")
		}
	}
}

func TestFunctionThatKnexBrokeIsRepairedAfterARestore(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	s := d.emptyApp(t, "")
	s.carry(t, d, "node migrate.mjs knex", storedRecipe(t, "changed2.sql")+tasks)
	s.edit("^--.*")

	s.migrate("&schema=skein")
	s.follow(change{"INSERT INTO tasks VALUES (1, 1)", "project:1", ""})
}

// adopt changes the event of the trigger function, and removes the comment that says that edits are replaced.
const adopt = `DO $$BEGIN
	EXECUTE replace(regexp_replace(pg_get_functiondef('skein.changed'::regproc), '-- Installed by.*', '', 'n'),
		'''changed''', '''updated''');
END$$`

func TestMigrationKeepsAnAdoptedFunction(t *testing.T) {
	t.Parallel()
	d := newAppServer(t)
	for _, sql := range []string{storedRecipe(t, "changed2.sql"), recipe(t)} {
		s := d.emptyApp(t, "")
		s.exec(sql, adopt)
		want := s.sources()

		expectOutput(t, s.migrate("&schema=skein"), "another function is named")
		if s.sources() != want {
			t.Error("the migration has replaced the edited function")
		}
	}
}

func TestEarlierMigrationReplacesTheFunctionAfterARestore(t *testing.T) {
	t.Parallel()
	s := newAppServer(t).app(t)
	s.exec(tasks)
	s.edit("^--.*") // as supabase db dump does
	s.follow(change{"INSERT INTO tasks VALUES (1, 1)", "project:1", ""})

	s.exec(storedRecipe(t, "changed2.sql"))
	s.expectWarnings()
	s.follow(change{"DELETE FROM tasks", "project:1", ""})
}

func TestDoctorReportsAnAlteredFunctionUntilItIsRepaired(t *testing.T) {
	t.Parallel()
	d, r := newAppServer(t), newRouter(t)
	s := d.emptyApp(t, "")
	s.carry(t, d, "node migrate.mjs knex", storedRecipe(t, "changed2.sql"))
	s.reader(r).awaitOutput("the trigger function differs")
	r.awaitDoctor("Note unused-trigger-altered", true)

	s.exec(tasks)
	r.awaitDoctor("unused-trigger-altered", false)
	r.awaitDoctor("trigger-altered", true)
	r.awaitDoctor("skein outbox migrate", true)

	s.migrate("&schema=skein")
	r.awaitDoctor("trigger-altered", false)
}

func (r *router) awaitDoctor(text string, shown bool) {
	r.tb.Helper()
	eventually(r.tb, "a change of "+text, func() bool {
		found := strings.Contains(r.doctor(), text)
		return found == shown
	})
}

func TestReaderAcceptsEachStoredFunction(t *testing.T) {
	t.Parallel()
	d, r := newAppServer(t, "-c", "log_statement=all"), newRouter(t)
	const own = "DROP FUNCTION skein.changed; CREATE FUNCTION skein.changed() RETURNS int RETURN 7"
	for name, sql := range map[string]string{
		"the first":         storedRecipe(t, "changed1.sql"),
		"0.11.0":            storedRecipe(t, "changed2.sql"),
		"Windows line ends": strings.ReplaceAll(storedRecipe(t, "changed2.sql"), "\n", "\r\n"),
		"the current":       recipe(t),
		"none":              recipe(t) + "DROP FUNCTION skein.changed",
		"the application's": recipe(t) + own,
		"an adopted one":    storedRecipe(t, "changed2.sql") + adopt,
	} {
		s := d.emptyApp(t, "")
		s.exec(sql)
		before := len(d.output.String())
		reader := s.reader(r)

		// The renewal of the claim that follows a check begins with the public roles.
		checked := regexp.MustCompile(`(?s)hashtextextended\(prosrc.*rolbypassrls`)
		eventually(t, "the check", func() bool { return checked.MatchString(d.output.String()[before:]) })
		reader.end(syscall.SIGTERM)
		if strings.Contains(reader.output.String(), "trigger function") {
			t.Errorf("%s: got a warning:\n%s", name, reader.output.String())
		}
	}
}
