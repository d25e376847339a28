package cli

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/token"
)

// mustRun runs skein, which must succeed, and returns its output.
func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	got := skein(t, nil, "", args...)
	if got.code != 0 {
		t.Fatalf("%q: got %+v, want success", args, got)
	}
	return got.stdout + got.stderr
}

// filesHere returns the content of all files below the current folder.
func filesHere(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS("."), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(name)
		files[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func saveFiles(t *testing.T, files map[string]string) {
	t.Helper()
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestInitWritesRulesThatOneServerAccepts(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRun(t, "init", ".")
	if got := mustRun(t, "serve", "check", "--config", "config/skein.yaml"); strings.Contains(got, "warning") {
		t.Errorf("got %q, want no warning", got)
	}

	for name, want := range map[string]fs.FileMode{
		"secrets": 0o700, "secrets/fleet.env": 0o600, "secrets/tokens": 0o755, "secrets/tokens/token.keys": 0o644,
		"skein/deploy": 0o755,
	} {
		if info, err := os.Stat(name); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: got %v and %v, want the mode %v", name, info, err, want)
		}
	}
}

func TestInitGivesEachProjectItsOwnName(t *testing.T) {
	t.Chdir(t.TempDir())
	seen := map[string]bool{}
	for _, dir := range []string{"production/fleet", "staging/fleet", "_Ünï.code", "日本"} {
		mustRun(t, "init", dir)
		name := regexp.MustCompile(`(?m)^name: [a-z0-9][a-z0-9-]*$`).FindString(filesHere(t)[dir+"/compose.yaml"])
		if name == "" || seen[name] {
			t.Errorf("%s: got %q, want a new and valid name", dir, name)
		}
		seen[name] = true
	}
}

// BuildKit prefers such a file to the .dockerignore of the context.
func TestInitExcludesItsSecretsBesideADockerfileInASubfolder(t *testing.T) {
	t.Chdir(t.TempDir())
	const file = "docker/api.Dockerfile.dockerignore"
	saveFiles(t, map[string]string{".git/HEAD": "", file: "*.log"})
	mustRun(t, "init", "deploy/fleet")
	got := filesHere(t)[file]
	if !strings.HasPrefix(got, "*.log\n") || !strings.HasSuffix(got, "\n/deploy/fleet/secrets\n") {
		t.Errorf("got %q, want the old line and the secrets", got)
	}
}

func TestUpdateRewritesOnlyTheFilesOfSkein(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRun(t, "init", ".")
	saveFiles(t, map[string]string{"compose.yaml": "mine", "config/fleet.env": "A=b", "config/skein.yaml": "a: b"})
	want := filesHere(t)

	saveFiles(t, map[string]string{"skein/replace": "old"})
	mustRun(t, "init", ".")
	if got := filesHere(t)["skein/replace"]; got != "old" {
		t.Error("init without --update has rewritten a script")
	}

	mustRun(t, "init", "--update")
	if !maps.Equal(filesHere(t), want) {
		t.Error("want the script of this release, and no other change")
	}
}

func TestInitCreatesTheSecretsThatTheRulesNeed(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRun(t, "init", ".")
	saveFiles(t, map[string]string{"config/skein.yaml": `{token-issuer: shop, token_audience: [app, b], api_keys: [
		{name: a, file: secrets/api/a/key}, {name: b, file: secrets/api/../../b}, {name: c, sha256: c}]}`})
	if err := os.Remove("secrets/verify/token"); err != nil {
		t.Fatal(err)
	}

	const want = "Created these secrets: secrets/api/a/key, secrets/verify/token.\n"
	if got := mustRun(t, "init", "."); got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	config := token.Default()
	config.Keys, config.Issuer, config.Audience = []string{"secrets/tokens/verify.pub"}, "shop", []string{"app"}
	if _, err := token.Check(t.Context(), config, strings.TrimSpace(filesHere(t)["secrets/verify/token"])); err != nil {
		t.Errorf("edges would reject the token of verify: %v", err)
	}
}

// releasedFolder returns the files of a folder of 0.15.0, which has been copied from /srv/fleet.
func releasedFolder() map[string]string {
	return map[string]string{
		".env": `COMPOSE_PROJECT_NAME=shop-1
SKEIN_FOLDER='/srv/fleet'
SKEIN_SECRET='/srv/fleet/secrets/fleet.yaml'
SKEIN_TOKEN_KEY='/srv/fleet/secrets/token.key'
SKEIN_BACKEND_KEY='/srv/fleet/secrets/backend.key'
SKEIN_VALKEY_PASSWORD=valkey-password
COMPOSE_FILE='/src/deploy/compose/compose.yaml:/src/deploy/compose/application.yaml:/srv/fleet/app.yaml'
SKEIN_CONNECT=token
`,
		"app.yaml": `x-rules: &rules
  SKEIN_NAMESPACES: '[{topics: "news:*", join: token, push: deny}]'
services:
  backend: {image: shop}
  router: {environment: {<<: *rules}}
  edge: {environment: {<<: *rules, SKEIN_DEMO: "false"}}
`,
		"secrets/fleet.yaml":  `gossip_keys: ["YWFhYWFhYWFhYWFhYWFhYQ=="]` + "\n",
		"secrets/token.key":   strings.Repeat("a1", 32) + "\n",
		"secrets/backend.key": strings.Repeat("b2", 32) + "\n",
	}
}

func TestConversionMovesEachSetting(t *testing.T) {
	const rules, variables = "config/skein.yaml", "config/fleet.env"
	for _, c := range []struct {
		name       string
		file, text string // replaces a key, and is appended to another file
		in, want   string
	}{
		{"the name", ".env", "", "compose.yaml", "\nname: shop-1\n"},
		{"the namespaces", ".env", "", rules, `{topics: "news:*", join: token, push: deny}`},
		{"the API key", ".env", "", "secrets/api/backend/key", strings.Repeat("b2", 32)},
		{"the gossip key", ".env", "", "secrets/gossip/gossip.keys", "YWFhYWFhYWFhYWFhYWFhYQ==\n"},
		{"a token secret", ".env", "", rules, "token_secrets: secrets/tokens/token.keys"},
		{"a public key", "secrets/token.key", "-----BEGIN PUBLIC KEY-----", rules, "token_keys: secrets/tokens/token.keys,"},
		{"the last assignment", ".env", "export SKEIN_CONNECT = \"open\" # guests\r\n", rules, "connect: open\n"},
		{"a special character", ".env", "SKEIN_TOKEN_AUDIENCE='*'", rules, "token_audience: '*'\n"},
		{"a count", ".env", "SKEIN_EDGE_COUNT=7", variables, "\nSKEIN_EDGE_COUNT=7\n"},
		{"the group", ".env", "SKEIN_GROUP=green", "secrets/fleet.env", "SKEIN_GROUP=green"},
		{"a variable of the user", ".env", "MINE='a\nb'", ".env", "MINE='a\nb'"},
		{"a password", ".env", "SKEIN_CONNECT_HANDLER=http://a:b@c", "overrides.yaml", "${SKEIN_CONNECT_HANDLER:?}"},
		{"a computed value", ".env", "SKEIN_MAX_JOINS=${N}", "overrides.yaml", "${SKEIN_MAX_JOINS:?}"},
		{"a handler secret", "secrets/fleet.yaml", "handler-secret: [a, b]", "secrets/handler/handler.secrets", "a\nb\n"},
		{"a store", "secrets/fleet.yaml", "history_store: redis://:a$b@c", "secrets/fleet.env", `STORE="redis://:a$$b@c"`},
		{"one service", "app.yaml", "  presence: {environment: [SKEIN_CLUSTER=a]}", "overrides.yaml", "CLUSTER: a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			files := releasedFolder()
			if strings.HasSuffix(c.file, ".key") {
				files[c.file] = ""
			}
			files[c.file] += c.text
			saveFiles(t, files)

			mustRun(t, "init", "--update")
			if got := filesHere(t)[c.in]; !strings.Contains(got, c.want) {
				t.Errorf("%s is\n%s\nwant %q in it", c.in, got, c.want)
			}
		})
	}
}

func TestInterruptedConversionCanBeRepeated(t *testing.T) {
	t.Chdir(t.TempDir())
	saveFiles(t, releasedFolder())
	mustRun(t, "init", "--update")
	want := filesHere(t)

	saveFiles(t, map[string]string{"app.yaml": releasedFolder()["app.yaml"], "compose.yaml": ""})
	mustRun(t, "init", "--update")
	if !maps.Equal(filesHere(t), want) {
		t.Error("the second conversion has another result")
	}
}

func TestInitThatFailsChangesNothing(t *testing.T) {
	released := func(name, text string) map[string]string {
		files := releasedFolder()
		files[name] = text
		return files
	}
	for _, c := range []struct {
		files     map[string]string
		arg, want string
	}{
		{map[string]string{"docker-compose.yml": "mine"}, ".", "docker-compose.yml exists already"},
		{map[string]string{"skein/go.mod": "a checkout"}, ".", "skein exists already"},
		{nil, "", "name one folder"},
		{nil, "--update", "has no project to update"},
		{releasedFolder(), ".", "convert it with: skein init --update"},
		{released("compose.yaml", "mine"), "--update", "compose.yaml exists already"},
		{released("app.yaml", "a: &a [*a]"), "--update", "app.yaml: "},
		{released("secrets/fleet.yaml", "cluster: a"), "--update", "found no gossip_keys"},
	} {
		t.Run(c.want, func(t *testing.T) {
			t.Chdir(t.TempDir())
			saveFiles(t, c.files)
			if got := skein(t, nil, "", "init", c.arg); got.code == 0 || !strings.Contains(got.stderr, c.want) {
				t.Errorf("got %+v, want an error with %q", got, c.want)
			}
			if got := filesHere(t); !maps.Equal(got, c.files) {
				t.Errorf("the folder now has %q", got)
			}
		})
	}
}
