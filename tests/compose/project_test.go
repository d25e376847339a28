//go:build e2e

package compose

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/version"
	"github.com/skein-mesh/skein/tests/process"
)

const (
	composePage  = "docs/compose.md"
	updatePage   = "docs/update-one-service.md"
	rotationPage = "docs/rotate-secrets.md"
)

// startBuilder returns a machine whose checkout can build the images of the last import, without a compiler.
func startBuilder(t *testing.T) *machine {
	t.Helper()
	m := startMachine(t)
	m.importHAProxy(t)
	m.importBackend(t, "built-chat")
	m.removeContainers(t)
	m.env = append(m.env, "SKEIN_REPLACE_TIMEOUT=300", "COMPOSE="+currentCompose(), "DOCKER_BUILDKIT=0")
	return m
}

// createProject follows the manual from the checkout to a new project.
func (m *machine) createProject(t *testing.T) {
	t.Helper()
	m.useCheckout(t, process.Root(), allPrograms...)
	m.run(t, block(t, composePage, "SKEIN_TAG="))
	m.run(t, block(t, composePage, "skein init ../my-fleet"))
	m.dir = filepath.Join(m.home, "my-fleet")
}

// startTraffic opens 40 clients, which check every message until the returned function ends them.
func (m *machine) startTraffic(t *testing.T, flags string) (stop func()) {
	t.Helper()
	m.run(t, "docker compose run -d --no-deps --name traffic skein verify --subscribers 40 --topics 1 --via grpc "+
		"--rate 2 --resume --duration 1h "+flags)
	m.until(t, "docker logs traffic 2>&1 | grep 'All clients have joined'")

	return func() {
		report := m.run(t, "docker stop --time 60 traffic; docker logs --tail 6 traffic 2>&1")
		t.Log(report)
		if !strings.Contains(report, "OK: every client received every acknowledged message once and in order.") {
			t.Error("want no lost message, and no refetch")
		}
	}
}

// TestProject does a week's work by the manual, under traffic, after the checkout has gone.
func TestProject(t *testing.T) {
	t.Parallel()
	m := startBuilder(t)
	m.createProject(t)
	m.importBrokenEdge(t, "skein-edge:bad")
	m.run(t, fmt.Sprintf(`rm -r ../skein
		docker tag skein-router:%[1]s skein-router:fix-1
		docker tag skein-edge:%[1]s skein-edge:v2
		docker tag built-chat my-worker
		sed -i 's/=3$/=2/; /PRESENCE/s/=2/=1/' config/fleet.env`, version.Number()))

	m.run(t, block(t, composePage, "docker compose up --detach\n"))
	m.until(t, "docker compose run --rm skein doctor | grep 'Nothing is wrong'")
	m.paste(t, block(t, composePage, "skein()"))
	stop := m.startTraffic(t, "")

	for _, step := range []struct {
		name string
		run  func(*testing.T, *machine)
	}{
		{"a worker gets its own key", addWorker},
		{"the routers are updated", updateRouters},
		{"an edge is added", scaleOut},
		{"a green that serves nobody is removed", deployBadGreen},
		{"a good green stays", deployGoodGreen},
		{"both keys are rotated", rotateKeys},
		{"a clone deploys", deployFromClone},
		{"a clone with new secrets changes nothing", replaceWithNewSecrets},
	} {
		t.Run(step.name, func(t *testing.T) { step.run(t, m) })
	}
	stop()
}

// importBrokenEdge creates the image of an edge that is healthy, but whose replies no client understands.
func (m *machine) importBrokenEdge(t *testing.T, name string) {
	t.Helper()
	program, err := os.ReadFile(root + "/bin/skein-edge")
	if err != nil {
		t.Fatal(err)
	}
	broken := filepath.Join(t.TempDir(), "skein-edge")
	program = bytes.ReplaceAll(program, []byte("phx_reply"), []byte("phx_replx"))
	if err := os.WriteFile(broken, program, 0o600); err != nil {
		t.Fatal(err)
	}
	m.importProgram(t, name, broken)
}

func addWorker(t *testing.T, m *machine) {
	entry, service := block(t, composePage, "  - {name: worker"), block(t, composePage, "  worker:")
	m.run(t, fmt.Sprintf("sed -i '/{name: backend/r /dev/stdin' config/skein.yaml <<'END'\n%sEND\n"+
		"cat >>compose.yaml <<'END'\n%sEND", entry, service))

	before := m.inventory(t)
	m.run(t, block(t, composePage, "skein init .\n"))
	wantReplaced(t, before, m.inventory(t), "worker")

	m.run(t, "for s in backend worker; do docker compose exec -T $s /go-chat announce room:lobby hello; done")
	m.wantFailure(t, withAPIKey("$(cat secrets/api/worker/key)")+"kick --user ada", "scope")

	before = m.inventory(t)
	m.run(t, block(t, updatePage, "skein/replace"))
	wantReplaced(t, before, m.inventory(t), "backend")
}

// withAPIKey is the beginning of a command that calls the fleet as a backend does.
func withAPIKey(key string) string {
	return "docker compose run --rm -T -e SKEIN_TLS_CERT= -e SKEIN_TLS_KEY= -e SKEIN_API_KEY=" + key + " skein "
}

// wantFailure runs a script that must fail with a text.
func (m *machine) wantFailure(t *testing.T, script, text string) {
	t.Helper()
	out, err := m.attempt(t.Context(), script)
	if err == nil || !strings.Contains(out, text) {
		t.Fatalf("%s: got %v and\n%s\nwant a failure with %q", script, err, out, text)
	}
	t.Log(tail(out, 12))
}

func updateRouters(t *testing.T, m *machine) {
	before := m.inventory(t)
	out := m.run(t, block(t, updatePage, "echo SKEIN_ROUTER_TAG"))
	wantReplaced(t, before, m.inventory(t), "router")
	if strings.Count(out, "with the image skein-router:fix-1\n") != 2 {
		t.Errorf("want two routers with the new image, got:\n%s", out)
	}
}

func scaleOut(t *testing.T, m *machine) {
	before := m.inventory(t)["edge"]
	m.run(t, "sed -i /EDGE_COUNT/s/2/3/ config/fleet.env\n"+block(t, updatePage, "skein/scale"))

	after := m.inventory(t)["edge"]
	if len(after) != 3 || !slices.Contains(after, before[0]) || !slices.Contains(after, before[1]) {
		t.Errorf("the edges %q became %q, want one more", before, after)
	}
	m.run(t, "sed -i /EDGE_COUNT/s/3/1/ config/fleet.env; skein/scale") // the deployments need no more
}

func deployBadGreen(t *testing.T, m *machine) {
	before := m.inventory(t)
	m.wantFailure(t, "skein/deploy bad", "the deployment has failed, and blue still serves")
	wantReplaced(t, before, m.inventory(t))
	m.run(t, "if grep -e SKEIN_GROUP -e SKEIN_EDGE_TAG config/fleet.env secrets/fleet.env; then exit 1; fi")
}

func deployGoodGreen(t *testing.T, m *machine) {
	before := m.inventory(t)
	t.Log(m.run(t, block(t, blueGreenPage, "skein/deploy")))
	deployed := m.inventory(t)
	wantReplaced(t, before, deployed, "edge")

	m.run(t, "grep -x SKEIN_EDGE_TAG=v2 config/fleet.env; docker compose up --detach --no-deps edge")
	wantReplaced(t, deployed, m.inventory(t))
}

// rotateKeys deletes the old keys with sed -i, which replaces the files.
func rotateKeys(t *testing.T, m *machine) {
	const publish = "publish room:lobby said {}"
	oldKey := strings.TrimSpace(m.run(t, "cat secrets/api/backend/key"))
	oldToken := "CHAT_TOKEN=" + m.token(t, "secrets/tokens/token.keys") + " "

	m.run(t, "cd secrets/tokens\n"+block(t, rotationPage, "skein keys token"))
	m.run(t, block(t, rotationPage, "openssl rand -hex"))
	newToken := "CHAT_TOKEN=" + m.token(t, "secrets/tokens/new.key") + " "
	m.run(t, withAPIKey(oldKey)+publish)
	m.until(t, oldToken+say)

	m.run(t, "sed -i 1d secrets/api/backend/key secrets/tokens/token.keys; skein config reload")
	m.wantFailure(t, withAPIKey(oldKey)+publish, "API key")
	m.wantFailure(t, oldToken+say, "bad handshake")
	m.run(t, newToken+say+"\ndocker compose exec -T backend /go-chat announce room:lobby hello")
}

func (m *machine) token(t *testing.T, keyFile string) string {
	t.Helper()
	return strings.TrimSpace(m.run(t, "command skein token make --sub ada --key "+keyFile))
}

// deployFromClone copies older secrets, which do not say that green serves.
func deployFromClone(t *testing.T, m *machine) {
	m.run(t, `git init --quiet; git add .; git -c user.name=a -c user.email=a@example.com commit --quiet -m fleet
		sed -i /SKEIN_GROUP/d secrets/fleet.env
		`+block(t, composePage, "git clone"))
	m.dir = filepath.Join(m.home, "my-clone")

	before := m.inventory(t)
	out := m.run(t, "skein/deploy")
	t.Log(out)
	wantReplaced(t, before, m.inventory(t), "edge", "router", "presence")
	if !strings.Contains(out, "blue serves the clients") || !strings.Contains(out, "balancer still reads its files") {
		t.Error("want a deployment to blue, and a remark about the first folder")
	}
	if changed := m.run(t, "git status --porcelain"); changed != "" {
		t.Errorf("the deployment has changed the repository:\n%s", changed)
	}
}

func replaceWithNewSecrets(t *testing.T, m *machine) {
	before := m.inventory(t)
	m.run(t, "git clone --quiet . ../other-clone; command skein init ../other-clone")
	m.wantFailure(t, "../other-clone/skein/replace edge", "lacks the newest key")
	wantReplaced(t, before, m.inventory(t))
}

func TestDeployReachesEdgesThatRequireTheProxyProtocol(t *testing.T) {
	t.Parallel()
	m := startBuilder(t)
	m.createProject(t)
	m.run(t, `sed -i '/_COUNT/s/=.*/=1/' config/fleet.env
		printf 'proxy_protocol: true\nproxy_protocol_from: [172.16.0.0/12]\n' >>config/skein.yaml
		echo 'services: {balancer: {environment: {PROXY_PROTOCOL: "on"}}}' >proxy.yaml
		sed -i 's|skein/fleet.yaml|&, proxy.yaml|' compose.yaml
		docker compose up --detach`)
	m.until(t, "docker compose run --rm -T skein verify --duration 1s")

	before := m.inventory(t)
	m.run(t, "SKEIN_CANARY=0 skein/deploy")
	wantReplaced(t, before, m.inventory(t), "edge")
}

// TestConversion converts a folder of the last release with Valkey while it serves, and replaces its containers.
func TestConversion(t *testing.T) {
	t.Parallel()
	released, err := exec.CommandContext(t.Context(), root+"/.ci/baselines").Output()
	if err != nil {
		t.Fatal("build the last release: ", err)
	}
	m := startBuilder(t)
	m.importValkey(t)
	checkout, folder := m.dir, filepath.Join(m.home, "fleet")

	m.useCheckout(t, strings.TrimSpace(string(released)), allPrograms...)
	m.run(t, `deploy/compose/init ../fleet; cd ../fleet
		sed -i 's/^#COMPOSE_FILE/COMPOSE_FILE/' .env
		printf 'SKEIN_%s\n' NOFILE=4096 ROUTER_COUNT=2 PRESENCE_COUNT=1 EDGE_COUNT=1 HANDLER_CALLS=32 >>.env
		sed -i '/SKEIN_NAMESPACES/a\    - {topics: "news:*", join: token, push: deny, history: {size: 1000}}' app.yaml
		docker compose build keys router presence edge chat
		docker compose up --detach --no-build`)

	m.dir = folder
	token := m.token(t, "secrets/token.key")
	key := strings.TrimSpace(m.run(t, "cat secrets/backend.key"))
	m.until(t, "CHAT_TOKEN="+token+" "+say)
	stop := m.startTraffic(t, "--topic-prefix news: --socket-params token="+token)
	before := m.inventory(t)

	m.dir = checkout
	m.run(t, "rm -r deploy/compose")
	m.useCheckout(t, process.Root(), allPrograms...)
	m.run(t, block(t, composePage, "SKEIN_TAG="))

	m.dir = folder
	t.Log(m.run(t, block(t, composePage, "skein init --update")))
	after := m.inventory(t)
	delete(before, "keys") // a job
	delete(after, "keys")
	wantReplaced(t, before, after, "router", "presence", "edge", "balancer", "dashboard", "backend")

	m.run(t, "rm -r ../skein; test ! -e secrets/backend.key\n"+withAPIKey(key)+"publish room:lobby said {}")
	m.until(t, "CHAT_TOKEN="+token+" "+say)
	m.run(t, "docker compose exec -T backend /go-chat announce room:lobby hello")
	m.run(t, "docker compose run --rm -T skein verify --duration 2s")
	stop()
	m.until(t, "docker compose run --rm -T skein doctor | grep '^1 finding:'") // that there is only one edge
}
