package cli

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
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
// The name of this test is that of its folder. With "Dockerfile" in it, init would write to the folder above.
func TestInitExcludesItsSecretsFromABuildInASubfolder(t *testing.T) {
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

	const want = "Created these secrets: secrets/api/a/key, secrets/tokens/verify.pub, secrets/verify/token.\n"
	if got := mustRun(t, "init", "."); got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	config := token.Default()
	config.Keys, config.Issuer, config.Audience = []string{"secrets/tokens/verify.pub"}, "shop", []string{"app"}
	if _, err := token.Check(t.Context(), config, strings.TrimSpace(filesHere(t)["secrets/verify/token"])); err != nil {
		t.Errorf("edges would reject the token of verify: %v", err)
	}
}

func removeAll(t *testing.T, name string) {
	t.Helper()
	if err := os.RemoveAll(name); err != nil {
		t.Fatal(err)
	}
}

func TestInitRecreatesTheKeyOfVerify(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRun(t, "init", ".")
	saveFiles(t, map[string]string{"secrets/verify/token": "mine"})
	removeAll(t, "secrets/tokens/verify.pub")
	mustRun(t, "init", ".")

	config, files := token.Default(), filesHere(t)
	config.Keys = []string{"secrets/tokens/verify.pub"}
	if _, err := token.Check(t.Context(), config, strings.TrimSpace(files["secrets/verify/token"])); err != nil {
		t.Errorf("edges would reject the token of verify: %v", err)
	}
	if got := files["secrets/verify/token.old"]; got != "mine" {
		t.Errorf("got %q, want a copy of the previous token", got)
	}
}

func TestInitKeepsFurtherPublicKeys(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRun(t, "init", ".")
	mustRun(t, "keys", "token", "--alg", "ES256", "--out", "new.key")
	const file = "secrets/tokens/verify.pub"
	want := filesHere(t)[file] + filesHere(t)["new.key.pub"]
	saveFiles(t, map[string]string{file: want})
	removeAll(t, "secrets/verify/token")

	if got := skein(t, nil, "", "init", "."); got.code == 0 || !strings.Contains(got.stderr, "has further keys") {
		t.Errorf("got %+v, want an error about the further key", got)
	}
	if got := filesHere(t)[file]; got != want {
		t.Errorf("got the keys %q, want %q", got, want)
	}
}

func TestACloneGetsScriptsThatRunAndPrivateSecrets(t *testing.T) {
	if testing.Short() {
		t.Skip("it needs git; make check runs it")
	}
	t.Chdir(t.TempDir())
	mustRun(t, "init", "fleet")
	const script = `cd fleet; git init --quiet; chmod -x skein/replace skein/scale skein/deploy; git add .
		git -c user.name=a -c user.email=a@example.com commit --quiet -m fleet
		git clone --quiet -c core.autocrlf=true . ../clone; mkdir -m 755 ../clone/secrets`
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	mustRun(t, "init", "clone")

	for _, name := range []string{"replace", "scale", "deploy"} {
		if out, err := exec.CommandContext(t.Context(), "clone/skein/"+name, "--help").CombinedOutput(); err != nil {
			t.Errorf("%s: got %v and %q, want its help", name, err, out)
		}
	}
	if info, err := os.Stat("clone/secrets"); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("got %v and %v, want the mode 700", info, err)
	}
}

func TestUpdateGivesACloneNoSecrets(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRun(t, "init", ".")
	removeAll(t, "secrets")
	want := filesHere(t)

	if got := mustRun(t, "init", "--update"); !strings.Contains(got, "copy its secrets") {
		t.Errorf("got %q, want the advice to copy the secrets", got)
	}
	if !maps.Equal(filesHere(t), want) {
		t.Error("the update has created files")
	}
}

func TestUpdateRestoresTheFilesOfSkein(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRun(t, "init", ".")
	want := filesHere(t)
	removeAll(t, "skein")

	if got := skein(t, nil, "", "init", "."); !strings.Contains(got.stderr, "skein init --update") {
		t.Errorf("got %+v, want the advice to update", got)
	}
	mustRun(t, "init", "--update")
	if !maps.Equal(filesHere(t), want) {
		t.Error("want the files of a new project")
	}
}

// dockerWithAFleet has a router and an edge that read the project in $ORIGIN, and refuses to start containers.
const dockerWithAFleet = `#!/bin/sh
case $* in
  "ps -q router" | ps*service=router*) echo router ;;
  ps*service=edge*) echo edge ;;
  *"config --services" | ps*Label*) printf '%s\n' router edge ;;
  *config) printf '%s\n' services: '  edge:' '    scale: 2' '    environment:' "      SKEIN_GROUP: $SKEIN_GROUP" ;;
  *working_dir*) echo "$ORIGIN" ;;
  *Mounts*router) printf '%s\n' "$ORIGIN/config" "$ORIGIN/secrets/api" "$ORIGIN/secrets/handler" ;;
  *Mounts*edge) printf '%s\n' "$ORIGIN/config" "$ORIGIN/secrets/tokens" ;;
  up*) echo "a container would start" >&2 && exit 1 ;;
esac
`

func TestScriptsNeedTheKeysOfTheRunningFleet(t *testing.T) {
	const (
		tokens, handler, api = "tokens/token.keys", "handler/handler.secrets", "api/backend/key"
		starts, refuses      = "a container would start", "lacks the newest key"
	)
	for _, c := range []struct{ name, file, running, cloned, want string }{
		{"copied keys", tokens, "a\n", "a\n", starts},
		{"a rotation begins", tokens, "a\n", "a\n\nb\n", starts},
		{"a rotation ends", tokens, "a\nb\n# since May\n\n", "b\n", starts},
		{"a copy from before a rotation", tokens, "a\nb\n", "a\n", refuses},
		{"a new token key", tokens, "a\n", "b\n", refuses},
		{"a new handler secret", handler, "a\n", "b\n", refuses},
		{"a new API key", api, "a\n", "b\n", refuses},
		{"a deleted API key", "api/worker/key", "a\n", "", starts},
	} {
		t.Run(c.name, func(t *testing.T) {
			home := t.TempDir()
			t.Chdir(home)
			mustRun(t, "init", "clone")
			saveFiles(t, map[string]string{"docker": dockerWithAFleet, "my fleet/secrets/" + c.file: c.running})
			if c.cloned != "" {
				saveFiles(t, map[string]string{"clone/secrets/" + c.file: c.cloned})
			}
			if err := os.Chmod("docker", 0o700); err != nil {
				t.Fatal(err)
			}

			t.Setenv("PATH", home+":"+os.Getenv("PATH"))
			t.Setenv("COMPOSE", "docker")
			t.Setenv("ORIGIN", filepath.Join(home, "my fleet"))
			for _, script := range []string{"replace edge", "scale edge", "deploy"} {
				out, err := exec.CommandContext(t.Context(), "sh", "-c", "clone/skein/"+script).CombinedOutput()
				started := strings.Contains(string(out), starts)
				if err == nil || !strings.Contains(string(out), c.want) || started != (c.want == starts) {
					t.Errorf("%s: got %v and %q, want %q", script, err, out, c.want)
				}
			}
		})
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
		{"a query", ".env", "SKEIN_CONNECT_HANDLER=https://a/b?code=c", "overrides.yaml", "${SKEIN_CONNECT_HANDLER:?}"},
		{"a query in a file", "secrets/fleet.yaml", "token_jwks: https://a?b", "secrets/fleet.env", "https://a?b"},
		{"a key of Supabase", ".env", "SKEIN_SUPABASE_KEYS=a", "overrides.yaml", "${SKEIN_SUPABASE_KEYS:?}"},
		{"a limit of files", ".env", "SKEIN_NOFILE=4096", "overrides.yaml", "balancer:\n    ulimits:\n      nofile: 4096"},
		{"a limit of clients", ".env", "SKEIN_MAX_CLIENTS=400000", "overrides.yaml", "nofile: 1048576"},
		{"copied secrets", "app.yaml", "  presence: {secrets: [fleet], cpus: 3}", "overrides.yaml", "presence: {cpus: 3}"},
		{
			"the path of a key", "app.yaml",
			"  presence: {environment: [A=/run/secrets/token_key /run/secrets/token_key2]}",
			"overrides.yaml", "A: secrets/tokens/token.keys /run/secrets/token_key2",
		},
		{
			"the usual secrets", "app.yaml", "secrets: {token_key: {file: '${SKEIN_TOKEN_KEY:?run Compose here}'}}",
			"compose.yaml", "./secrets/tokens/token.keys",
		},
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

	saveFiles(t, map[string]string{"app.yaml": releasedFolder()["app.yaml"]})
	if err := os.Remove("compose.yaml"); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "init", "--update")
	if !maps.Equal(filesHere(t), want) {
		t.Error("the second conversion has another result")
	}
}

func TestConversionAfterARollbackOverwritesNothing(t *testing.T) {
	for _, changed := range []string{".env", "config/skein.yaml", "secrets/tokens/token.keys"} {
		t.Run(changed, func(t *testing.T) {
			t.Chdir(t.TempDir())
			saveFiles(t, releasedFolder())
			mustRun(t, "init", "--update")
			saveFiles(t, releasedFolder())
			saveFiles(t, map[string]string{changed: filesHere(t)[changed] + "# edited\n"})

			want := filesHere(t)
			if got := skein(t, nil, "", "init", "--update"); !strings.Contains(got.stderr, changed+" has changed") {
				t.Errorf("got %+v, want an error that names the file", got)
			}
			if !maps.Equal(filesHere(t), want) {
				t.Error("the conversion has changed a file")
			}
		})
	}
}

func TestConversionNamesTheCopyOfTheHandlerSecret(t *testing.T) {
	t.Chdir(t.TempDir())
	files := releasedFolder()
	files[".env"] += "SKEIN_HANDLER_SECRET=a"
	files["app.yaml"] += "  web: {environment: [SKEIN_HANDLER_SECRET=$SKEIN_HANDLER_SECRET]}"
	saveFiles(t, files)

	const want = "your services still get SKEIN_HANDLER_SECRET"
	if got := mustRun(t, "init", "--update"); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

func TestUpdateNamesEachPinnedTag(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRun(t, "init", ".")
	saveFiles(t, map[string]string{"config/fleet.env": "SKEIN_EDGE_TAG=v2\n#SKEIN_TAG=a", ".env": "SKEIN_ROUTER_TAG=fix"})

	got := regexp.MustCompile(`SKEIN_\S+ in \S+`).FindAllString(mustRun(t, "init", "--update"), -1)
	if want := "SKEIN_ROUTER_TAG=fix in .env, SKEIN_EDGE_TAG=v2 in config/fleet.env"; strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// lastStepsOfReplace updates a fleet whose balancer has the state $1, and whose worker mounts an old key file.
// Each container has the name of its service, and only the services that "up" updates take part.
const lastStepsOfReplace = `balancer=$1 sourced=true COMPOSE=docker
shift
docker() {
  case $* in
    "ps -q router" | *service=router*) echo router ;;
    *"config --services" | ps*Label* | *"False --all --quiet") printf '%s\n' router balancer worker ;;
    ps*service=balancer*) echo balancer ;;
    *RestartCount*balancer) echo "$balancer" ;;
    *Mounts*worker) echo /srv/fleet/secrets/backend.key ;;
    *compose.service*worker) echo worker ;;
    inspect*compose.service*balancer) echo balancer ;;
  esac
}
. skein/replace
roll() { :; }
sleep() { :; }
update_all`

func TestReplaceChecksTheBalancerAndKeepsMountedKeys(t *testing.T) {
	t.Chdir(t.TempDir())
	saveFiles(t, releasedFolder())
	mustRun(t, "init", "--update")
	replace := func(state string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", lastStepsOfReplace, "skein/replace", state).CombinedOutput()
		return string(out), err
	}

	if out, err := replace("4 restarting starting"); err == nil || !strings.Contains(out, "balancer has exited") {
		t.Errorf("got %v and %q, want a failure of the balancer", err, out)
	}
	if out, err := replace("4 running healthy"); err != nil || !strings.Contains(out, "run: replace worker") {
		t.Errorf("got %v and %q, want success, and a step for the worker", err, out)
	}
	if files := filesHere(t); files["secrets/backend.key"] == "" || files["secrets/0.15.0/token.key"] == "" {
		t.Error("want the mounted key in its place, and the other one in the backup")
	}
}

func TestInitThatFailsChangesNothing(t *testing.T) {
	released := func(name, text string) map[string]string {
		files := releasedFolder()
		files[name] = text
		return files
	}
	appended := func(name, text string) map[string]string { return released(name, releasedFolder()[name]+text) }
	further := func(text string) map[string]string {
		files := appended(".env", "COMPOSE_FILE=/srv/fleet/app.yaml:/srv/fleet/own.yaml")
		files["own.yaml"] = text
		return files
	}
	service := func(text string) map[string]string { return appended("app.yaml", "  "+text) }
	rolledBack := released("compose.yaml", "mine")
	rolledBack["secrets/0.15.0/token.key"] = "old"
	cloned := map[string]string{"app.yaml": releasedFolder()["app.yaml"]}

	for _, c := range []struct {
		files     map[string]string
		arg, want string
	}{
		{map[string]string{"docker-compose.yml": "mine"}, ".", "docker-compose.yml exists already"},
		{map[string]string{"skein/go.mod": "a checkout"}, ".", "skein exists already"},
		{nil, "", "name one folder"},
		{nil, "--update", "has no project to update"},
		{cloned, "--update", "copy .env and secrets"},
		{cloned, ".", "copy .env and secrets"},
		{releasedFolder(), ".", "convert it with: skein init --update"},
		{released("compose.yaml", "mine"), "--update", "compose.yaml exists already"},
		{released("app.yaml", "a: &a [*a]"), "--update", "app.yaml: "},
		{released("secrets/fleet.yaml", "cluster: a"), "--update", "found no gossip_keys"},
		{map[string]string{"config/master.key": "of Rails"}, ".", "config exists already; name a new subfolder"},
		{released("config/master.key", "of Rails"), "--update", "config exists already; move it away"},
		{rolledBack, "--update", "compose.yaml exists already"},
		{appended("app.yaml", "secrets: {token_key: {file: /srv/jwt.key}}"), "--update", "line 7: the secret token_key has"},
		{appended("app.yaml", "secrets: {backend_key: {environment: A}}"), "--update", "line 7: the secret backend_key has"},
		{appended("app.yaml", "secrets: {a: {file: $SKEIN_TOKEN_KEY}}"), "--update", "line 7: the secret a names"},
		{further("secrets: {token_key: {file: /srv/jwt.key}}"), "--update", "own.yaml: line 1: the secret token_key"},
		{further("services: {router: {secrets: [fleet]}}"), "--update", "own.yaml: line 1: this secret changes"},
		{appended(".env", "SKEIN_TOKEN_KEY=/srv/fleet/../jwt.key"), "--update", "jwt.key is a link or not in this folder"},
		{appended(".env", "COMPOSE_FILE=/deploy/compose/reload.yaml\nSKEIN_SETTINGS=/a"), "--update", "SKEIN_SETTINGS=/a is"},
		{appended("secrets/fleet.yaml", "namespaces: [{handler: 'https://u:p@a'}]"), "--update", "line 2: this URL"},
		{service("balancer: {volumes: ['/a:/usr/local/etc/haproxy/haproxy.cfg']}"), "--update", "line 7: a project mounts"},
		{service("a: {volumes: ['${SKEIN_FOLDER}/secrets/backend.key:/k']}"), "--update", "line 7: a uses a key file"},
		{service("b: {volumes: ['${SKEIN_BACKEND_KEY}:/k']}"), "--update", "line 7: b uses a key file"},
		{service("c: {volumes: [{source: /srv/fleet/secrets}]}"), "--update", "line 7: c uses a key file"},
		{service("d: {secrets: [fleet]}"), "--update", "line 7: a project has no secret fleet"},
		{service("presence: {environment: [SKEIN_CONFIG=/a]}"), "--update", "line 7: SKEIN_CONFIG would hide"},
		{
			released("app.yaml", "services: {router: {environment: {SKEIN_API_KEYS: '[{file: /run/secrets/a, scopes: []}]'}}}"),
			"--update", "line 1: presence instances could not read",
		},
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
