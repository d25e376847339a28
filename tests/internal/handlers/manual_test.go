//go:build e2e

package handlers

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// row has the pieces of code in one row of the manual's table of servers.
type row []string

// manualRows returns that table, by its first column.
func manualRows(t *testing.T) map[string]row {
	page, err := os.ReadFile(process.Root() + "/docs/handlers.md")
	must(t, err)
	_, table, _ := strings.Cut(string(page), "| server | setting |\n|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")

	rows := map[string]row{}
	for line := range strings.Lines(table) {
		name, setting, _ := strings.Cut(strings.TrimPrefix(line, "| "), " | ")
		rows[name] = row{}
		for _, code := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(setting, -1) {
			rows[name] = append(rows[name], code[1])
		}
	}
	return rows
}

// lines returns the pieces that match a pattern.
func (r row) lines(pattern string) string {
	wanted := regexp.MustCompile(pattern)
	matching := slices.DeleteFunc(slices.Clone(r), func(code string) bool { return !wanted.MatchString(code) })
	return strings.Join(matching, "\n")
}

// recipe starts a server with the settings of a row.
type recipe struct {
	name, row string
	start     func(*testing.T, row) *website
}

func (r recipe) String() string { return r.name }

var recipes = []recipe{
	{"h2", "any server with HTTP/2", nginxWithHTTP2},
	{"nginx", "nginx", nginxBefore(node)},
	{"apache-prefork", "Apache", apacheWith("prefork")},
	{"apache-event", "Apache", apacheWith("event")},
	{"haproxy", "HAProxy", haproxyWith},
	{"node", "Node and Express", nodeWith},
	{"uvicorn", "Uvicorn", uvicornWith},
	{"puma", "Puma", pumaWith},
	{"go", "Go", goWith},
	{"gunicorn", "Gunicorn, uWSGI, PHP's built-in server", func(t *testing.T, _ row) *website {
		return nginxBefore(gunicorn)(t, manualRows(t)["nginx"])
	}},
}

// A setting for Skein also applies to the other visitors of its server.
func TestRowsOfTheManualKeepConnectionsAndHarmNoVisitor(t *testing.T) {
	t.Parallel()
	rows := manualRows(t)
	untested := maps.Clone(rows)
	for _, r := range recipes {
		if rows[r.row] == nil {
			t.Fatalf("the manual has no row for %s", r.row)
		}
		delete(untested, r.row)
	}
	if len(untested) > 0 {
		t.Errorf("no recipe runs the rows %q", untested)
	}

	sideBySide(t, recipes, func(t *testing.T, r recipe) { r.start(t, rows[r.row]).judge(t) })
}

func newWebsite(t *testing.T, scheme string) *website {
	b := server{scheme: scheme}.install(t, process.Host())
	return &website{backend: b, pages: []string{scheme + "://" + b.address}, reply: respond(200, replyOK)}
}

// upstream starts the app behind a proxy, and returns its address.
func (w *website) upstream(t *testing.T, command string) string {
	address := process.Addresses(t, 1)[0]
	w.launch(t, command, address)
	return address
}

// securePages returns a further address, at which visitors expect HTTP/2.
func (w *website) securePages(t *testing.T) string {
	address := process.Addresses(t, 1)[0]
	w.pages = append(w.pages, "https://"+address)
	return address
}

func nginxWithHTTP2(t *testing.T, r row) *website {
	w := newWebsite(t, "https")
	w.nginx = strings.NewReplacer("listen 443", "ADDRESS", ";", "").Replace(r.lines("^listen "))
	w.launchNginx(t, w.upstream(t, node))
	return w
}

func nginxBefore(command string) func(*testing.T, row) *website {
	return func(t *testing.T, r row) *website {
		w := newWebsite(t, "http")
		w.nginx = "ADDRESS"
		w.directives = r.lines(";$") + "listen " + w.securePages(t) + " ssl http2;"
		w.launchNginx(t, w.upstream(t, command))
		return w
	}
}

func apacheWith(mpm string) func(*testing.T, row) *website {
	return func(t *testing.T, r row) *website {
		w := newWebsite(t, "http")
		own := process.Addresses(t, 1)[0]
		w.directives = "MaxRequestWorkers 50\n" + regexp.MustCompile(`(\*:)?8081`).ReplaceAllString(r.lines(" "), own)
		if strings.Contains(w.directives, "<VirtualHost") {
			w.directives += "\nServerName app\n</VirtualHost>"
			w.handler = own
		}
		w.launchApache(t, mpm, w.upstream(t, node))
		return w
	}
}

func haproxyWith(t *testing.T, r row) *website {
	w := newWebsite(t, "http")
	must(t, os.Link(w.file("key.pem"), w.file("cert.pem.key")))
	w.configure(t, "haproxy-http.cfg", "LISTEN", w.address, "SECURE", w.securePages(t),
		"UPSTREAM", w.upstream(t, node), "DIRECTIVES", r.lines(`\d`))
	w.launch(t, "/usr/sbin/haproxy -db -f haproxy-http.cfg", w.address)
	return w
}

func nodeWith(t *testing.T, r row) *website {
	w := newWebsite(t, "http")
	w.configure(t, "app.mjs", "server.listen(", r.lines(" = ")+"\nserver.listen(")
	w.launch(t, node, w.address)
	return w
}

func uvicornWith(t *testing.T, r row) *website {
	w := newWebsite(t, "http")
	w.launch(t, uvicorn+" "+r.lines("^--"), w.address)
	return w
}

// pumaWith has the three threads of a new Rails app.
func pumaWith(t *testing.T, r row) *website {
	w := newWebsite(t, "http")
	name, value, _ := strings.Cut(r.lines("^Keep-Alive: "), ": ")
	w.reply.Headers[name] = value

	must(t, os.WriteFile(w.file("puma.rb"), []byte("threads 3, 3\n"+r.lines(`^\w+ \d+$`)), 0o600))
	w.launch(t, "puma app.ru --environment production --config puma.rb --bind tcp://ADDRESS", w.address)
	return w
}

func goWith(t *testing.T, r row) *website {
	w := newWebsite(t, "http")
	w.configure(t, "app.go", "// SERVER", r.lines(`^server\.`), "// HANDLER", r.lines(`w\.Header`))
	w.compile(t)
	w.launch(t, w.file("app")+" ADDRESS "+w.securePages(t), w.address)
	return w
}
