//go:build e2e

package outbox

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// project is an application from testdata, with a setting of the guide in place of the word SETTING.
type project struct {
	*database
	folder string
}

func newProject(t *testing.T, d *database, name, setting string) project {
	p := project{d, t.TempDir()}
	must(t, os.CopyFS(p.folder, os.DirFS("testdata/"+name)))
	must(t, filepath.WalkDir(p.folder, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		must(t, err)
		return os.WriteFile(path, []byte(strings.ReplaceAll(string(text), "SETTING", setting)), 0o600)
	}))
	modules, _ := filepath.Abs("node_modules")
	must(t, os.Symlink(modules, p.folder+"/node_modules"))
	return p
}

func (p project) run(script string) {
	p.tb.Helper()
	cmd := exec.CommandContext(p.tb.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = p.folder, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + p.folder, "SERVER=" + p.address}
	out, err := cmd.CombinedOutput()
	if err != nil || strings.Contains(string(out), "error:") { // drizzle-kit exits with 0 after a failed statement
		p.tb.Fatalf("%s: %v:\n%s", script, err, out)
	}
}

func TestTableSurvivesToolsThatDropUnknownTables(t *testing.T) {
	t.Parallel()
	const (
		drizzle  = "node_modules/.bin/drizzle-kit push"
		alembic  = "mkdir versions; /usr/bin/alembic revision --autogenerate; /usr/bin/alembic upgrade head"
		doctrine = "php console.php orm:schema-tool:update --complete --force"
	)
	for _, c := range []struct{ tool, table, setting, script string }{
		{"drizzle", "new", "`(schemaFilter.*?)`", drizzle},
		{"drizzle", "moved", "`(schemaFilter.*?)`", drizzle},
		{"alembic", "new", "`(include_schemas.*?)`", alembic},
		{"doctrine", "new", "`schema_filter: (.*?)`", doctrine},
		{"doctrine", "public", "`schema_filter: (.*?)`", doctrine},
	} {
		t.Run(c.tool+" with a "+c.table+" table", func(t *testing.T) {
			t.Parallel()
			d, r := newDatabase(t), newRouter(t)
			s := r.subscribe()
			switch c.table {
			case "new":
				d.followManual(t, r)
			case "moved":
				d.exec(moveTable(t) + "; GRANT USAGE ON SCHEMA skein TO reader")
				d.reader(r.grpc, "--database", readerURL(d.address)+"?schema=skein")
			default:
				d.reader(r.grpc)
			}
			d.exec("CREATE TABLE messages (id integer PRIMARY KEY); CREATE TABLE unknown (id integer)")
			newProject(t, d, c.tool, manual(t, c.setting)).run(c.script)
			if d.number("SELECT count(to_regclass('unknown'))") != 0 {
				t.Error("the tool has dropped nothing")
			}
			d.exec(`SET search_path = skein, public; SELECT body FROM messages; INSERT INTO skein_outbox (topic, event, payload) VALUES ('room:1', 'e', '{"n":1}')`)
			s.await("room:1", 1)
		})
	}
}

func TestRailsPublishesAndCopiesTheTableToItsTestDatabase(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s := r.subscribe()
	d.followManual(t, r)
	newProject(t, d, "rails", manual(t, "`(config.active_record.*?)`")).run("mkdir db; /usr/bin/rake db:migrate db:test:prepare; ROLE=app /usr/bin/rake publish")
	s.await("room:1", 1)
	s.expect("room:1", `{"n":1}`)
	d.connect("test")
	if d.number("INSERT INTO skein.skein_outbox (topic, event) VALUES ('room:1', 'e') RETURNING size") == 0 {
		t.Error("the test database lacks the trigger")
	}
}
