package reload_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/node"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
)

type mount struct {
	conf.Inheriting

	Path     string `conf:"path"`
	Connect  string `conf:"connect" reload:"true"`
	Compress bool   `conf:"compress"`
}

type config struct {
	Listen  string   `conf:"listen"`
	Connect string   `conf:"connect" reload:"true"`
	Origins []string `conf:"check-origin" reload:"true"`
	Secret  string   `conf:"handler-secret" reload:"true" secret:"true"`
	Keys    []string `conf:"token-keys" reload:"true" secret:"file"`
	Secrets []string `conf:"token-secrets" reload:"true" secret:"file"`
	Mounts  []mount  `conf:"mounts" reload:"rows"`

	namespace.Settings `reload:"true"`
	telemetry.Config
	conf.Loaded
}

func (c config) Validate() error { return c.Settings.Validate() }

// service remembers its options, and rejects the origin "refused".
type service struct {
	node *node.Node

	mu    sync.Mutex
	cfg   config
	calls int
}

func (s *service) Node() *node.Node { return s.node }

func (s *service) Reload(_ context.Context, cfg config) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(cfg.Origins, "refused") {
		return errors.New("cannot use this origin")
	}
	s.cfg, s.calls = cfg, s.calls+1
	return nil
}

func (s *service) options() config {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cfg
}

func (s *service) findings() (checks []string) {
	for _, f := range s.node.Describe().GetFindings() {
		checks = append(checks, f.GetCheck())
	}
	return checks
}

type process struct {
	*reload.Reloader[config]
	*service

	tel  *telemetry.Telemetry
	path string
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, text string, before ...reload.Target[config]) process {
	t.Helper()
	path := filepath.Join(t.TempDir(), "skein.yaml")
	write(t, path, text)
	r, cfg, err := reload.Load(func() config {
		return config{Connect: "open", Settings: namespace.DefaultSettings(), Config: telemetry.Default()}
	}, conf.Source{Args: []string{"--config", path}, Getenv: func(string) string { return "" }, Stderr: io.Discard},
		func(c config) reload.Own { return reload.Own{Loaded: c.Loaded, Config: c.Config} })
	if err != nil {
		t.Fatal(err)
	}
	tel := telemetry.Nop()
	s := &service{node: node.New(node.Options{ID: "n1", Telemetry: tel}), cfg: cfg}
	if err := r.Attach(tel, append(before, reload.Whole[config](s))...); err != nil {
		t.Fatal(err)
	}
	return process{r, s, tel, path}
}

const protected = `listen: a:1
log_level: info
check_origin: https://app.example
namespaces:
  - topics: "*"
    join: open
    push: relay
  - topics: ["team:*", "org:*"]
    join: token
    push: deny
  - topics: "user:{sub}"
    push: relay
    client_events: [typing]
connect: token
handler_secret: 0123456789abcdef
`

func TestResults(t *testing.T) {
	change := strings.NewReplacer
	for name, c := range map[string]struct {
		text             string
		changed, restart []string
		problem          string
	}{
		"nothing":      {text: protected},
		"a comment":    {text: "# hello\n" + protected},
		"CRLF, no end": {text: strings.TrimSpace(change("\n", "\r\n").Replace(protected)) + "\r\n# end"},
		"hyphens":      {text: change("check_origin", "check-origin", "client_events", "client-events").Replace(protected)},
		"a rule":       {text: change("push: deny", "push: relay").Replace(protected), changed: []string{`namespaces["org:*"].push`, `namespaces["team:*"].push`}},
		"an omitted rule": {
			text: change("    client_events: [typing]\n", "").Replace(protected), changed: []string{`namespaces["user:{sub}"].client_events`},
		},
		"a namespace":          {text: change(`"*"`, `"a"`).Replace(protected), changed: []string{`namespaces["*"]`, `namespaces["a"]`}},
		"a missing rule":       {text: change("    push: deny\n", "").Replace(protected) + "...\n", problem: "push is missing"},
		"a secret":             {text: change("0123", "4567").Replace(protected), changed: []string{"handler_secret"}},
		"a port and more":      {text: change("a:1", "a:2", "info", "debug").Replace(protected), changed: []string{"log_level"}, restart: []string{"listen"}},
		"invalid":              {text: change("deny", "never").Replace(protected), problem: "none of relay"},
		"a secret with a star": {text: change("0123", "*0123").Replace(protected), problem: "put it in quotes"},
		"an unindented rule":   {text: change("connect: token", "join: token\nconnect: token").Replace(protected), problem: "skein.yaml:14: \"join: token\" is a rule of a namespace"},
		"empty":                {text: "", problem: "has no options"},
		"only an end":          {text: "...\n", problem: "skein.yaml"},
		"no connect":           {text: change("connect: token\n", "").Replace(protected), problem: "has no connect any more"},
		"no connect, on purpose": {
			text: change("connect: token\n", "").Replace(protected) + "...\n", changed: []string{"connect"},
		},
		"refused by the service": {text: change("https://app.example", "refused").Replace(protected), problem: "cannot use this origin"},
	} {
		t.Run(name, func(t *testing.T) {
			p := start(t, protected)
			before := p.options()
			write(t, p.path, c.text)
			got := p.node.Reload(t.Context(), "test")
			if !slices.Equal(got.GetChanged(), c.changed) || !slices.Equal(got.GetNeedsRestart(), c.restart) ||
				!strings.Contains(got.GetProblem(), c.problem) || (got.GetProblem() == "") != (c.problem == "") {
				t.Errorf("got %v", got)
			}
			if now := p.options(); now.Listen != "a:1" || c.problem != "" && !reflect.DeepEqual(now, before) {
				t.Errorf("the service runs with %+v", now)
			}
			if rejected := slices.Contains(p.findings(), "configuration-rejected"); rejected != (c.problem != "") ||
				slices.Contains(p.findings(), "restart-needed") != (c.restart != nil) {
				t.Errorf("findings: %v", p.findings())
			}
			if described := p.node.Describe().String(); strings.Contains(described, "89abcdef") {
				t.Errorf("the secret is shown: %s", described)
			}
			if want := map[bool]slog.Level{true: slog.LevelDebug}[slices.Contains(c.changed, "log_level")]; p.tel.Level.Level() != want {
				t.Errorf("the log level is %v", p.tel.Level.Level())
			}
			write(t, p.path, protected)
			if got := p.node.Reload(t.Context(), "test"); got.GetProblem() != "" || len(p.findings()) > 0 {
				t.Errorf("after restoring the file: %v, %v", got, p.findings())
			}
		})
	}
}

// Each beginning of a file is rejected, or means the same.
func TestHalfWrittenFilesChangeNothing(t *testing.T) {
	head, tail, _ := strings.Cut(protected, "connect: token\n")
	for _, text := range []string{protected, "connect: token\n" + tail + head, head + "...\n", strings.ReplaceAll(head, "\n", "\r\n")} {
		p := start(t, text)
		for i := range len(text) {
			write(t, p.path, text[:i])
			if got := p.node.Reload(t.Context(), "test"); len(got.GetChanged()) > 0 {
				t.Fatalf("%v has changed with:\n%s", got.GetChanged(), text[:i])
			}
		}
	}
}

// Without the end marker, only the options that protect access are missed.
func TestTheEndMarkerProtectsEveryOption(t *testing.T) {
	const text = "namespaces:\n  - topics: a\n    join: open\n    push: deny\n    history:\n      size: 10\n" +
		"  - {topics: b, join: open, push: deny}\nlog_level: debug\n"
	for marker, want := range map[string]int{"": 3, "...\n": 0} {
		applied, cut := 0, ""
		for line := range strings.Lines(text) {
			p := start(t, text+marker)
			write(t, p.path, cut)
			if p.node.Reload(t.Context(), "test").GetProblem() == "" {
				applied++
			}
			cut += line
		}
		if applied != want {
			t.Errorf("with the marker %q, %d cuts are applied, want %d", marker, applied, want)
		}
	}
}

func TestTheLastNamespaceCanBeRemovedIfThatOpensNothing(t *testing.T) {
	const first = "namespaces:\n  - {topics: a, join: open, push: deny}\n"
	p := start(t, first+"  - {topics: b, join: token, push: deny}\n")
	write(t, p.path, first)
	if got := p.node.Reload(t.Context(), "test"); !slices.Equal(got.GetChanged(), []string{`namespaces["b"]`}) {
		t.Errorf("got %v", got)
	}
}

func TestAFileWithoutNamespacesNamesItsEffect(t *testing.T) {
	const first = "log_level: info\n"
	want := "clients could join no topic"
	path := filepath.Join(t.TempDir(), "skein.yaml")
	write(t, path, first+"namespaces:\n  - {topics: a, join: open, push: deny}\n")
	closed := func() config { // as skein serve
		c := config{Settings: namespace.DefaultSettings(), Config: telemetry.Default()}
		c.Namespaces = nil
		return c
	}
	r, _, err := reload.Load(closed, conf.Source{Args: []string{"--config", path}, Getenv: func(string) string { return "" }},
		func(c config) reload.Own { return reload.Own{Loaded: c.Loaded, Config: c.Config} })
	if err == nil {
		err = r.Attach(telemetry.Nop())
	}
	if err != nil {
		t.Fatal(err)
	}
	write(t, path, first)
	if got := r.Reload(t.Context(), "test").GetProblem(); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAFileInBracesIsComplete(t *testing.T) {
	const text = `{"namespaces": [{"topics": "a", "join": "token", "push": "deny"}], "connect": "token"}`
	p := start(t, text)
	for i := range len(text) {
		write(t, p.path, text[:i])
		if got := p.node.Reload(t.Context(), "test"); got.GetProblem() == "" {
			t.Fatalf("%q is accepted", text[:i])
		}
	}
	write(t, p.path, `{"namespaces": [{"topics": "a", "join": "open", "push": "deny"}]}`)
	if got := p.node.Reload(t.Context(), "test"); !slices.Equal(got.GetChanged(), []string{"connect", `namespaces["a"].join`}) {
		t.Errorf("got %v", got)
	}
}

func TestAnEarlierFileCanBeRestored(t *testing.T) {
	const open = "namespaces:\n  - topics: a\n    join: open\n    push: relay\n"
	p := start(t, open)
	for _, text := range []string{open + "    sender: from\n", open} {
		write(t, p.path, text)
		if got := p.node.Reload(t.Context(), "test"); !slices.Equal(got.GetChanged(), []string{`namespaces["a"].sender`}) {
			t.Errorf("got %v", got)
		}
	}
}

func TestMountsKeepTheirPaths(t *testing.T) {
	p := start(t, "mounts:\n  - {path: /a, compress: true}\n  - {path: /b}\n")
	write(t, p.path, "mounts:\n  - {path: /c}\n  - {path: /a, connect: token}\n")
	got := p.node.Reload(t.Context(), "test")
	if !slices.Equal(got.GetChanged(), []string{`mounts["/a"].connect`}) || !slices.Equal(got.GetNeedsRestart(), []string{"mounts", `mounts["/a"].compress`}) {
		t.Errorf("got %v", got)
	}
	if m := p.options().Mounts; len(m) != 2 || m[0].Connect != "token" || !m[0].Compress || m[1].Path != "/b" {
		t.Errorf("the service runs with %+v", m)
	}
}

func TestAllServicesOfAProcessChangeOrNone(t *testing.T) {
	first := &service{node: node.New(node.Options{Telemetry: telemetry.Nop()})}
	p := start(t, protected, reload.Part(first, func(c config) config { c.Origins = nil; return c }))
	write(t, p.path, strings.NewReplacer("https://app.example", "refused", "connect: token", "connect: handler").Replace(protected))
	if got := p.node.Reload(t.Context(), "test"); got.GetProblem() == "" || first.options().Connect != "token" || first.calls != 2 {
		t.Errorf("got %v, and the first service has connect: %s", got, first.options().Connect)
	}
}

func (p process) run(t *testing.T) chan<- os.Signal {
	t.Helper()
	signals := make(chan os.Signal)
	go func() { _ = p.Run(t.Context(), signals) }()
	return signals
}

func settle() {
	time.Sleep(5 * time.Second) // virtual time
	synctest.Wait()
}

func TestWatchFollowsSymbolicLinks(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const text = "watch_config: true\nconnect: "
		p := start(t, text+"token\n")
		p.run(t)
		for _, step := range []struct {
			text, want string
			rejected   bool
		}{{text + "handler\n", "handler", false}, {"", "handler", true}, {text + "[", "handler", true}, {text + "token\n", "token", false}} {
			target := filepath.Join(t.TempDir(), "data")
			write(t, target, step.text)
			if err := errors.Join(os.Symlink(target, p.path+".new"), os.Rename(p.path+".new", p.path)); err != nil {
				t.Fatal(err)
			}
			settle()
			if got := p.options().Connect; got != step.want || slices.Contains(p.findings(), "configuration-rejected") != step.rejected {
				t.Errorf("after %q: connect is %s, findings %v", step.text, got, p.findings())
			}
		}
		if err := os.Remove(p.path); err != nil {
			t.Fatal(err)
		}
		if settle(); !slices.Contains(p.findings(), "configuration-rejected") || p.calls != 2 {
			t.Errorf("without the file: findings %v after %d reloads", p.findings(), p.calls)
		}
	})
}

func TestWatchNoticesAnUndoRightAfterASignal(t *testing.T) {
	for _, between := range []string{"handler\n", "["} {
		testkit.Bubble(t, func(t *testing.T) {
			const text = "watch_config: true\nconnect: "
			p := start(t, text+"token\n")
			signals := p.run(t)
			settle()
			write(t, p.path, text+between)
			signals <- syscall.SIGHUP
			synctest.Wait()
			write(t, p.path, text+"token\n")
			if settle(); p.options().Connect != "token" || len(p.findings()) > 0 {
				t.Errorf("after %q: connect is %s, findings %v", between, p.options().Connect, p.findings())
			}
		})
	}
}

func TestWithoutWatchOnlySecretsAreReloaded(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		key := filepath.Join(t.TempDir(), "key")
		write(t, key, "first")
		text := "token_keys: " + key + "\nconnect: "
		p := start(t, text+"token\n")
		signals := p.run(t)
		digest := func() string { return p.node.Describe().GetConfiguration().GetRules()["token_keys"] }
		before := digest()
		write(t, p.path, text+"handler\n")
		write(t, key, "second")
		settle()
		if got := p.options().Connect; got != "token" || p.calls != 1 || digest() == before || !slices.Equal(p.findings(), []string{"reload-needed"}) {
			t.Errorf("connect is %s after %d reloads; findings %v", got, p.calls, p.findings())
		}
		signals <- syscall.SIGHUP
		if settle(); p.options().Connect != "handler" || len(p.findings()) > 0 {
			t.Errorf("after the signal, connect is %s; findings %v", p.options().Connect, p.findings())
		}
	})
}

func TestAReloadListsASecretThatWasAppliedBeforeIt(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		key := filepath.Join(t.TempDir(), "key")
		write(t, key, "first")
		p := start(t, "token_keys: "+key+"\n")
		p.run(t)
		write(t, key, "second")
		for _, want := range [][]string{{"token_keys"}, nil} {
			settle()
			if got := p.node.Reload(t.Context(), "test"); !slices.Equal(got.GetChanged(), want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	})
}

func TestTokenSecretsMayBeReplacedButNotLost(t *testing.T) {
	const rest = "connect: token\n"
	for _, c := range []struct{ before, after, problem string }{
		{"token_keys: a\n", "token_secrets: a\n", ""},
		{"token_secrets: a\n", "token_keys: b\n", ""},
		{"token_secrets: a\n", "", "has no token_secrets any more"},
	} {
		p := start(t, rest+c.before)
		write(t, p.path, rest+c.after)
		got := p.node.Reload(t.Context(), "test").GetProblem()
		if (got == "") != (c.problem == "") || !strings.Contains(got, c.problem) {
			t.Errorf("from %q to %q: got %q, want %q", c.before, c.after, got, c.problem)
		}
	}
}

func TestWithoutWatchAnEmptiedFileIsReported(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := start(t, protected)
		p.run(t)
		write(t, p.path, "")
		if settle(); !slices.Equal(p.findings(), []string{"reload-needed"}) {
			t.Errorf("with the empty file: %v", p.findings())
		}
		write(t, p.path, protected)
		if settle(); len(p.findings()) > 0 || p.calls > 0 {
			t.Errorf("after restoring it: %v after %d reloads", p.findings(), p.calls)
		}
	})
}

func TestAFindingHasSeveralProblemsInOneLine(t *testing.T) {
	p := start(t, protected)
	write(t, p.path, "first: 1\nsecond: 2\n"+protected)
	p.node.Reload(t.Context(), "test")
	findings := p.node.Describe().GetFindings()
	if len(findings) != 1 {
		t.Fatalf("got %v", findings)
	}
	if text := findings[0].GetText(); strings.Contains(text, "\n") || !strings.Contains(text, "2 problems: ") || !strings.Contains(text, "second") {
		t.Errorf("got %q", text)
	}
}

func TestProcessReportsConnectOfItsFile(t *testing.T) {
	p := start(t, "connect: open\n")
	for _, c := range [][2]string{{"log_level: info\n---\nconnect: token\n", "token"}, {"connect: open\n", ""}} {
		write(t, p.path, c[0])
		p.Reloader.Reload(t.Context(), "test")
		if got := p.node.Describe().GetConfiguration().GetConnectInFile(); got != c[1] {
			t.Errorf("%q: got %q, want %q", c[0], got, c[1])
		}
	}
}
