package conf

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

type Risky struct {
	Connect string `conf:"connect"`
}

func (r Risky) Warnings() []Warning {
	if r.Connect != "risky" {
		return nil
	}
	return []Warning{{Option: "connect", Text: "lets http://a:hunter2@b in", Fix: "Change it."}}
}

type space struct {
	Topics   string `conf:"topics" each:"true"`
	Presence struct {
		Key  string   `conf:"key"`
		Meta []string `conf:"meta" needs:"presence.key"`
	} `conf:"presence"`
}

type typed struct {
	common
	Risky
	Loaded
	Idle     time.Duration `conf:"idle-timeout"`
	Pending  int           `conf:"max-pending-pushes"`
	Compress bool          `conf:"compress"`
	Ratio    float64       `conf:"ratio"`
	Names    []string      `conf:"names"`
	Hosts    []string      `conf:"allowed-hosts"`
	Store    string        `conf:"store"`
	Keys     []string      `conf:"keys" secret:"true"`
	File     string        `conf:"file" secret:"file"`
	Spaces   []space       `conf:"spaces"`
}

func (c *typed) Validate() error {
	if c.Connect == "invalid" {
		return fmt.Errorf("%q, %s, %q", c.Store, c.Store, c.Keys)
	}
	return nil
}

// loadTyped loads inputs that are arguments, variables or the text of a file.
func loadTyped(t *testing.T, inputs ...string) (*typed, error) {
	t.Helper()
	var src Source
	for _, in := range inputs {
		switch {
		case strings.HasSuffix(in, "\n"):
			path := filepath.Join(t.TempDir(), "f")
			if err := os.WriteFile(path, []byte(in), 0o600); err != nil {
				t.Fatal(err)
			}
			src.Args = append(src.Args, "--config", path)
		case strings.HasPrefix(strings.ToUpper(in), "SKEIN_"):
			src.Environ = append(src.Environ, in)
		default:
			src.Args = append(src.Args, in)
		}
	}
	src.Getenv = getenv(src.Environ...)
	cfg := &typed{}
	return cfg, Load(cfg, src)
}

func expectValues(t *testing.T, cases map[string]string) {
	t.Helper()
	for in, want := range cases {
		cfg, err := loadTyped(t, strings.Split(in, " | ")...)
		if got := YAML(cfg) + named(options(cfg), "spaces").String() + "\n"; err != nil || !strings.Contains(got, "\n"+want+"\n") {
			t.Errorf("%q: %v; %s is missing in\n%s", in, err, want, got)
		}
	}
}

func TestValuesAsPeopleTypeThem(t *testing.T) {
	expectValues(t, map[string]string{
		"idle_timeout: 1d12h\n":                            "idle_timeout: 36h0m0s",
		"--idle-timeout=1.5 weeks":                         "idle_timeout: 252h0m0s",
		"SKEIN_IDLE_TIMEOUT=5 min 3 s\r":                   "idle_timeout: 5m3s",
		"--idle-timeout=-1d":                               "idle_timeout: -24h0m0s",
		"compress: Yes\n":                                  "compress: true",
		"compress: on\n | SKEIN_COMPRESS=off":              "compress: false",
		"log_level: Warning\n":                             `log_level: "WARN"`,
		"max_pending_pushes: 20_000\n":                     "max_pending_pushes: 20000",
		"SKEIN_MAX_PENDING_PUSHES=1.5e+06":                 "max_pending_pushes: 1500000",
		"ratio: 1\n---\nconnect: token\n":                  `connect: "token"`,
		"spaces: [{topics: [a, b], presence: {key: k}}]\n": `[{topics: "a", presence: {key: "k"}}, {topics: "b", presence: {key: "k"}}]`,
	})
}

func TestListsKeepTheirItems(t *testing.T) {
	expectValues(t, map[string]string{
		"names:\n- cn=sre,ou=groups\n": `names: ["cn=sre,ou=groups"]`,
		`SKEIN_NAMES=["a,b", "c", 1]`:  `names: ["a,b", "c", "1"]`,
		`SKEIN_NAMES=["[::1]:1"]`:      `names: ["[::1]:1"]`,
		"--names=[a, b] | --names=c,d": `names: ["a", "b", "c", "d"]`,
		"--names=[]":                   `names: []`,
		"--names=[::1],[::2]":          `names: ["[::1]", "[::2]"]`,
		"--names=[10.0.0.1]:1":         `names: ["[10.0.0.1]:1"]`,
		"names: [&a x, *a]\n":          `names: ["x", "x"]`,
		"allowed_hosts: ['a,b']\n":     `allowed_hosts: ["a", "b"]`,
	})
}

func TestMistakesAreNamed(t *testing.T) {
	for in, want := range map[string]string{
		"spaces:\n\t- topics: a\n":                                         "f:2: is indented with a tab",
		"ratio: 1\nconnect:\u00a0token\n":                                  "f:2: contains a no-break space",
		"\u200bratio: 1\n":                                                 "f:1: contains an invisible character",
		"spaces:\n- topics: *\n":                                           "f:2: a value that begins with * needs quotes",
		"--spaces=[{topics: *}]":                                           "line 1: a value that begins with * needs quotes",
		"ratio: 1\nspaces:\n- topics: {tenant}:orders\n":                   "f:3: a value that begins with { needs quotes",
		"spaces:\n- {topics: {tenant}:orders}\n":                           "f:2: a value that begins with { needs quotes",
		"spaces:\n- {topics: user:{sub}}\n":                                "f:2: within { } or [ ], a value that contains { needs quotes",
		"ratio: 1\nspaces:\n- topics: a\n\n  join: \"a\" b\n- topics: b\n": "f: line 5: did not find expected key",
		"store: [::]:4000\n":                                               "an IPv6 address needs quotes",
		"# caf\xe9\n":                                                      "f:1: is not UTF-8",
		"```yaml\nratio: 1\n```\n":                                         "f:1: is the fence of a Markdown block",
		"connect=token\n":                                                  "a key needs a colon and a space",
		"spaces:\n- topics: “admin:*”\n":                                   "f:2: spaces[0].topics: has a typographic quote",
		"spaces: [{presence: true}]\n":                                     `"spaces[0].presence" takes a mapping with the keys key, meta`,
		"--spaces=[{presence: {meta: a}}]":                                 "spaces[0].presence.meta: presence.key is required",
		"spaces: [{topics: []}]\n":                                         "takes a text",
		"idle-timeout: 1s\nidle_timeout: 2s\n":                             "given twice",
		"--log-level=loud":                                                 "is not debug, info, warn or error",
		"--idle-timeout=1M":                                                "is not a duration",
		"--idle-timeout=999999d":                                           "is not a duration",
		"--max-pending-pushes=20.000":                                      "is not a whole number",
		"--ratio=NaN":                                                      "is not a number",
		`--names=["a"`:                                                     "is not a list",
		"--store=redis://:(secret)@a":                                      "replace (secret) with the password",
	} {
		if _, err := loadTyped(t, in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", in, err, want)
		}
	}
}

func TestWarnings(t *testing.T) {
	cfg, err := loadTyped(t, "--connect=risky", "SKEIN_CONECT=token", "skein_ratio=1", "SKEIN_JWT_SECRET=hunter2", "SKEIN_TIMEOUT=5s",
		"SKEIN_BUFFER_BYTES=1", "SKEIN_GOSSIP=:1", "SKEIN_EDGE_SERVICE_HOST=a", "SKEIN_EDGE_PORT_80_TCP=a", "SKEIN_OUTPUT=json",
		"SKEIN_URLS=http://a")
	var got []string
	for _, w := range Warnings(cfg) {
		got = append(got, fmt.Sprint(w.Minor, " ", w.Option, ": ", w.Text))
	}
	want := []string{
		"false connect: lets http://a:(secret)@b in",
		"false SKEIN_CONECT: unknown variable (did you mean SKEIN_CONNECT?)",
		"true SKEIN_JWT_SECRET: unknown variable",
		"true SKEIN_TIMEOUT: applies only to the calls of the skein command",
		"false skein_ratio: unknown variable (did you mean SKEIN_RATIO?)",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestEmptyFileCausesAWarning(t *testing.T) {
	cfg, err := loadTyped(t, "\n")
	if w := Warnings(cfg); err != nil || len(w) != 1 || !strings.HasSuffix(w[0].Text, "has no options") {
		t.Errorf("got %v, %v", w, err)
	}
}

func TestErrorNamesAnEmptyFileFirst(t *testing.T) {
	for text, want := range map[string]bool{
		"\n": true, "# to do\n": true, "---\n": true, "{}\n": true, "\ufeff\r\n": true,
		"ratio: 1\n": false, "unknown: 1\n": false, "[\n": false,
	} {
		_, err := loadTyped(t, text, "--connect=invalid")
		bad, ok := errors.AsType[*Error](err)
		if !ok || strings.Contains(bad.Problems[0], "has no options") != want {
			t.Errorf("%q: got %v, want that it names the empty file: %t", text, err, want)
		}
	}
}

func TestSecretsAreNotPrinted(t *testing.T) {
	for url, want := range map[string]string{
		"redis://:hunter2@a:1/0":                "redis://:(secret)@a:1/0",
		"redis+sentinel://u:p@ /#hunter2@a,b/m": "redis+sentinel://u:(secret)@a,b/m",
		"redis://u:hunter2?key=1@a":             "redis://u:(secret)",
		"redis://hunter2/x@a":                   "redis://(secret)@a",
		"https://hunter2@a":                     "https://(secret)@a",
		"https://a/keys?v=1&apiKey=hunter2&b=2": "https://a/keys?v=1&apiKey=(secret)&b=2",
		"redis://a:1?password=x@hunter2":        "redis://a:(secret)",
		`https://a?key=x"hunter2 x&hunter2`:     "https://a?key=(secret)&(secret)",
		"https://a/@team":                       "https://a/@team",
	} {
		cfg, err := loadTyped(t, "--connect=invalid", "--store="+url, "--file=hunter2d", "--keys", "hunter2a", "hunter2b", "-keys=hunter2c")
		if all := err.Error() + YAML(cfg) + new(Reference).Markdown("", cfg); strings.Contains(all, "hunter2") || Redact(url) != want {
			t.Errorf("%s became %s in\n%s", url, Redact(url), all)
		}
	}
	if _, err := loadTyped(t, "--connect=invalid", "--store=u:hunter2@a"); strings.Contains(err.Error(), "hunter2") {
		t.Error(err)
	}
}
