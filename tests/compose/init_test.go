//go:build e2e

package compose

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// newProject is the beginning of a script that continues in a new project.
const newProject = "skein init fleet >&2; cd fleet; "

func TestACloneNeedsOnlyItsSecrets(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		home := t.TempDir()
		ignored, err := shell(home, newProject+`git init --quiet; git add .
			git -c user.name=a -c user.email=a@example.com commit --quiet -m fleet
			git status --porcelain --ignored
			git clone --quiet . '../my clone #1'; cd ..; rm -rf fleet`)
		if err != nil || ignored != "!! secrets/\n" {
			t.Fatalf("got %q, want Git to ignore only the secrets: %v", ignored, err)
		}

		clone := filepath.Join(home, "my clone #1")
		if out, err := shell(clone, "docker compose config"); err == nil || !strings.Contains(out, "secrets/fleet.env") {
			t.Errorf("got %v and %q, want an error that names the missing secrets", err, out)
		}

		text, err := shell(clone, `skein init . >&2; test -z "$(git status --porcelain)"
			sed -i 's|skein/fleet.yaml|&, skein/valkey.yaml|' compose.yaml
			docker compose --profile '*' config`)
		services := parseProject(t, text, err).Services
		if keyfile.HasExample(text) || services["valkey"].Image == "" {
			t.Errorf("want Valkey without its example password, got:\n%s", text)
		}

		secrets := map[string]string{}
		for name, s := range services {
			for _, source := range s.binds() {
				inside, found := strings.CutPrefix(source, clone+"/")
				if !found || s.Build != nil {
					t.Errorf("%s needs files outside the project: %s, %v", name, source, s.Build)
				}
				if folder, isSecret := strings.CutPrefix(inside, "secrets/"); isSecret {
					secrets[name] += folder + " "
				}
			}
		}
		want := map[string]string{
			"router": "api gossip handler ", "presence": "api gossip ", "edge": "tokens ", "skein": "verify ",
			"backend": "api/backend tokens handler ",
		}
		if !maps.Equal(secrets, want) {
			t.Errorf("the services mount the secrets %q, want %q", secrets, want)
		}
	})
}

// ownApp has what users have added to the app.yaml of 0.15.0.
const ownApp = `
x-rules: &rules
  SKEIN_NAMESPACES: '[{topics: "news:*", join: token, push: deny}]'
services:
  backend: {image: "shop:${SKEIN_TAG}", environment: ["DATABASE=postgres://a:${DB_PASSWORD}@db"], secrets: [token_key]}
  worker:
    build: ${SKEIN_FOLDER}/worker
    secrets: [backend_key]
    volumes: ["trust:/certs:ro", "queue:/queue"]
    networks: [mesh, outside]
  router: {environment: *rules, networks: [own]}
  edge: {environment: {<<: *rules, SKEIN_LOG_LEVEL: debug}, mem_limit: 4g}
  balancer: {ports: !override ["8080:8080"]}
networks: {own: {}}
volumes: {queue: {}}
secrets: {backend_key: {file: "${SKEIN_BACKEND_KEY}"}, token_key: {file: "${SKEIN_TOKEN_KEY}"}}
`

func TestConversionKeepsWhatComposeSees(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		home := t.TempDir()
		const config = "docker compose --profile '*' config"
		text, err := shell(home, `"$("$ROOT/.ci/baselines" --sources)/deploy/compose/init" . >&2
			sed -i 's/^#COMPOSE_FILE/COMPOSE_FILE/' .env
			printf '%s\n' SKEIN_TAG=7 DB_PASSWORD=hidden 'SKEIN_HANDLER_HEADERS="A: ${DB_PASSWORD}"' >>.env
			cat >app.yaml <<'END'`+ownApp+"END\n"+config)
		old := parseProject(t, text, err)
		text, err = shell(home, "skein init --update >&2; skein serve check --config config/skein.yaml >&2; "+config)
		converted := parseProject(t, text, err)

		for what, part := range map[string]func(project) any{
			"name":     func(p project) any { return p.Name },
			"networks": func(p project) any { return p.Networks },
			"Valkey":   func(p project) any { return p.Services["valkey"] },
			"worker":   func(p project) any { return p.Services["worker"] },
			"image":    func(p project) any { return p.Services["backend"].Image },
			"database": func(p project) any { return p.Services["backend"].Environment["DATABASE"] },
			"headers":  func(p project) any { return p.Services["router"].Environment["SKEIN_HANDLER_HEADERS"] },
			"store":    func(p project) any { return p.Services["router"].Environment["SKEIN_HISTORY_STORE"] },
			"network":  func(p project) any { return p.Services["router"].Networks },
			"level":    func(p project) any { return p.Services["edge"].Environment["SKEIN_LOG_LEVEL"] },
			"ports":    func(p project) any { return p.Services["balancer"].Ports },
		} {
			if got, want := part(converted), part(old); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %v, want %v", what, got, want)
			}
		}

		committed, err := shell(home, "git init --quiet; git add .; git diff --cached")
		password := old.Services["valkey"].Command[2]
		if err != nil || regexp.MustCompile("=hidden|: hidden|"+password+"|"+home).MatchString(committed) {
			t.Errorf("the repository has a secret or a path of this machine: %v", err)
		}
	})
}

func TestSecretsStayOutOfImages(t *testing.T) {
	t.Parallel()
	m := startMachine(t)
	for _, c := range []struct{ name, prepare, folder, context string }{
		{"parent", "true", "fleet", "."},
		{"itself", "true", "fleet", "fleet"},
		{"repository", "mkdir .git", "deploy/prod/fleet", "."},
		{"own-list", `printf '*\n!deploy' >.dockerignore`, "deploy/fleet", "."},
		{"odd-name", "true", "'!my [fleet] #1'", "."},
	} {
		m.dir = filepath.Join(m.home, c.name)
		if err := os.Mkdir(m.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		files := m.run(t, c.prepare+"; skein init "+c.folder+" >/dev/null; cd "+c.context+`
			printf 'FROM scratch\nCOPY . /\n' >Dockerfile
			docker export "$(docker create "$(docker build --quiet . 2>/dev/null)" none)" | tar -t`)
		if !strings.Contains(files, "config/skein.yaml") || strings.Contains(files, "secrets") {
			t.Errorf("%s: want an image with the rules and without keys, got:\n%s", c.name, files)
		}
	}
}
