package edge

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/conf"
)

// loadFile loads a file, beside flags and variables such as SKEIN_CONNECT=open.
func loadFile(t *testing.T, text string, others ...string) (*Config, []string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "skein.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	args, variables := []string{"--config", path}, map[string]string{}
	for _, other := range others {
		if name, value, _ := strings.Cut(other, "="); strings.HasPrefix(name, "--") {
			args = append(args, other)
		} else {
			variables[name] = value
		}
	}

	cfg := Default()
	getenv := func(name string) string { return variables[name] }
	err := conf.Load(&cfg, conf.Source{Args: args, Getenv: getenv, Stderr: io.Discard})
	if bad, ok := errors.AsType[*conf.Error](err); ok {
		return &cfg, bad.Problems
	}
	return &cfg, nil
}

func TestWhatOpensAccessMustBeStated(t *testing.T) {
	const (
		none  = "namespaces: []\n"
		keys  = "token_secrets: secret.key\n"
		jwks  = "token_jwks: https://login.example/keys\n"
		mount = "{path: /socket, connect: token}"
	)
	for name, c := range map[string]struct {
		file   string
		others []string
		want   []string // the beginning of each problem
	}{
		"no namespaces":         {file: "sse: true", want: []string{"namespaces: the list is missing"}},
		"an empty list":         {file: none},
		"a list in a variable":  {others: []string{"SKEIN_NAMESPACES=[]"}},
		"a blank flag":          {file: none, others: []string{"--namespaces="}},
		"a demo on loopback":    {file: "demo: true"},
		"a demo for everybody":  {file: "demo: true\nlisten: :4000", want: []string{"namespaces: the list"}},
		"a demo on a platform":  {file: "demo: true", others: []string{"PORT=8080"}, want: []string{"namespaces: the"}},
		"a namespace for users": {file: `namespaces: [{topics: "user:{sub}", push: deny}]`},
		"no push beside a claim": {
			file: `namespaces: [{topics: "user:{sub}"}]`, want: []string{`namespace "user:{sub}": push is missing`},
		},
		"no rules beside a handler": {
			file: `namespaces: [{topics: a, handler: "app:1"}]`,
			want: []string{`namespace "a": join is missing`, `namespace "a": push is missing`},
		},
		"an empty rule": {
			file: `namespaces: [{topics: a, join: "", push: deny}]`, want: []string{`namespace "a": join is missing`},
		},
		"Supabase without its topics": {
			file: "supabase: true\nnamespaces: [{topics: a, join: open, push: deny}]", want: []string{"supabase: "},
		},
		"Supabase in a wider namespace": {file: "supabase: true\nnamespaces: [{topics: '*', join: open, push: deny}]"},
		"keys without connect":          {file: none + keys, want: []string{"connect: the rule is missing"}},
		"a handler without connect":     {file: none + "connect_handler: app:1", want: []string{"connect: the rule"}},
		"optional tokens":               {file: none + keys + "connect: open"},
		"connect in a variable":         {file: none + keys, others: []string{"SKEIN_CONNECT=token"}},
		"an empty variable":             {file: none + keys, others: []string{"SKEIN_CONNECT="}, want: []string{"conn"}},
		"connect in every mount":        {file: none + keys + "mounts: [" + mount + "]"},
		"connect in another mount": {
			file: none + keys + "mounts: [{path: /admin, connect: token}]", want: []string{"connect: the rule"},
		},
		"connect in one of two mounts": {
			file: none + keys + "mounts: [" + mount + ", {path: /b}]", want: []string{"connect: the rule"},
		},
		"an empty audience": {
			file: none + jwks + "connect: token\ntoken_audience: []", want: []string{"token-audience: the list"},
		},
		"any audience": {file: none + jwks + "connect: token\ntoken_audience: '*'"},
		"all at once, beside a typo": {
			file: jwks + "supabase: true\nlog_lvl: info\nnamespaces: [{topics: a}]",
			want: []string{"/", "connect: ", "token-audience: ", `namespace "a": join`, `namespace "a": push`, "supabase"},
		},
		"a typo in the list":  {file: "namespaces: [{topic: a}]", want: []string{"/"}},
		"a file without YAML": {file: "a: [\n" + none, want: []string{"/"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, got := loadFile(t, c.file, c.others...)
			if !slices.EqualFunc(got, c.want, strings.HasPrefix) {
				t.Errorf("got\n%s\nwant problems that begin with %q", strings.Join(got, "\n"), c.want)
			}
		})
	}
}

func TestTheLinesOfAnOmissionMendIt(t *testing.T) {
	// Each file has %s where the lines belong.
	for _, file := range []string{
		"connect: open\ntoken_secrets: k\n%s",
		"namespaces: []\ntoken_secrets: k\n%s",
		"namespaces: []\nconnect_handler: app:1\n%s",
		"namespaces: []\nconnect: token\ntoken_jwks: https://login.example/keys\n%s",
		"connect: open\ntoken_secrets: k\nnamespaces:\n  - topics: a\n    push: deny\n    %s",
		"namespaces:\n  - topics: a\n    join: open\n    %s",
		"connect: open\ntoken_secrets: k\nsupabase: true\nnamespaces: [%s]",
	} {
		_, problems := loadFile(t, strings.Replace(file, "%s", "", 1))
		if len(problems) != 1 {
			t.Fatalf("%s: got %q, want one omission", file, problems)
		}

		remedies := regexp.MustCompile("add [^`]*`([^`]+)`").FindAllStringSubmatch(problems[0], -1)
		if len(remedies) != 2 {
			t.Fatalf("%q does not have lines that close it, and lines that keep it open", problems[0])
		}
		for _, remedy := range remedies {
			if _, left := loadFile(t, strings.Replace(file, "%s", remedy[1], 1)); left != nil {
				t.Errorf("%s: with %s, got %q", file, remedy[1], left)
			}
		}
	}
}

// A file that skein config show has begun must not state for its user what opens access.
func TestPrintedDefaultsStateNothing(t *testing.T) {
	defaults := Default()
	printed := strings.Replace(conf.YAML(&defaults), "token_secrets: []", "token_secrets: [secret.key]", 1)

	_, got := loadFile(t, printed)
	if want := []string{"namespaces: ", "connect: "}; !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("got %q, want problems that begin with %q", got, want)
	}
}

func TestDigestsOfFixedOptionsHideTheirPasswords(t *testing.T) {
	fixed := func(user string) string {
		cfg, _ := loadFile(t, "namespaces: [{topics: a, join: open, push: deny}]\notlp_endpoint: http://"+user+"@collector")
		return conf.Fixed(cfg)["otlp_endpoint"]
	}
	if fixed("ada:one") != fixed("ada:two") || fixed("ada:one") == fixed("bob:one") {
		t.Error("want a digest that depends on the address, but not on its password")
	}
}

// Doctor compares the digests of all processes, also with those of another release.
func TestOpenRulesHaveNoDigests(t *testing.T) {
	cfg, problems := loadFile(t, "namespaces: [{topics: a, join: open, push: relay}, {topics: b, join: open, push: deny}]")
	if problems != nil {
		t.Fatal(problems)
	}

	digests := conf.Rules(cfg, nil)
	for key, want := range map[string]bool{`["a"].join`: false, `["a"].push`: false, `["b"].push`: true} {
		if _, got := digests["namespaces"+key]; got != want {
			t.Errorf("namespaces%s has a digest: got %t, want %t", key, got, want)
		}
	}
}
