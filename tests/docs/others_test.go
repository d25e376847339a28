//go:build e2e

package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// elsewhere lists blocks that other tests run, unchanged or with other ports.
var elsewhere = []struct {
	ref

	file, test string
}{
	{ref{readme, "make dev\n"}, "tests/e2e/cli_test.go", "TestDev"},
	{ref{"docs/README.md", "make dev\n"}, "tests/e2e/cli_test.go", "TestDev"},
	{ref{readme, "export COMPOSE_FILE"}, "tests/compose/readme_test.go", "TestReadme"},
	{ref{"docs/try-a-fleet.md", "export COMPOSE_FILE"}, "tests/compose/readme_test.go", "TestReadme"},
	{ref{readme, "docker compose --profile observability up"}, "tests/compose/readme_test.go", "TestReadme"},
	{ref{"docs/try-a-fleet.md", "docker compose --profile observability up"}, "tests/compose/readme_test.go", "TestReadme"},
	{ref{"docs/try-a-fleet.md", "docker compose run"}, "tests/compose/readme_test.go", "TestReadme"},
	{ref{"docs/try-a-fleet.md", "export SKEIN_EDGE_COUNT"}, "tests/compose/readme_test.go", "TestReadme"},
	{ref{"docs/try-a-fleet.md", "docker stop"}, "tests/compose/readme_test.go", "TestReadme"},
	{ref{"docs/blue-green.md", "helm upgrade"}, "tests/kube/blue_green_test.go", "TestBlueGreen"},
	{ref{"docs/blue-green.md", "sk rollout"}, "tests/kube/blue_green_test.go", "TestBlueGreen"},
	{ref{"docs/blue-green.md", "edges="}, "tests/kube/operator_test.go", "TestRandomDeployments"},
	{ref{"docs/kubernetes.md", "kubectl -n skein get deployment"}, "tests/kube/operator_test.go", "TestRandomDeployments"},
	{ref{"docs/blue-green.md", "export COMPOSE_FILE"}, "tests/compose/blue_green_test.go", "TestBlueGreenPage"},
	{ref{"docs/blue-green.md", "skein/deploy"}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/blue-green.md", "set -eu\nvalues="}, "tests/kube/pipeline_test.go", "TestPipeline"},
	{ref{"docs/blue-green.md", "kubectl"}, "tests/kube/pipeline_test.go", "TestAppliedChartKeepsOneAutoscaler"},
	{ref{"docs/blue-green.md", "SKEIN_EDGE_TAG=v2"}, "tests/compose/blue_green_test.go", "TestBlueGreenPage"},
	{ref{"docs/blue-green.md", "skein verify"}, "tests/compose/blue_green_test.go", "TestBlueGreenPage"},
	{ref{"docs/blue-green.md", "skein rollout --from blue"}, "tests/compose/blue_green_test.go", "TestBlueGreenPage"},
	{ref{"docs/blue-green.md", "skein rollout abort"}, "tests/compose/blue_green_test.go", "TestBlueGreenPage"},
	{ref{"docs/blue-green.md", "export SKEIN_GROUP=green"}, "tests/compose/blue_green_test.go", "TestBlueGreenPage"},
	{ref{"docs/blue-green.md", "SKEIN_EDGE_TAG=v3"}, "tests/compose/blue_green_test.go", "TestBlueGreenPage"},
	{ref{"docs/blue-green.md", "deploy/compose/scale"}, "tests/compose/blue_green_test.go", "TestScriptsRespectGroups"},
	{ref{"docs/try-a-fleet.md", "deploy/compose/replace"}, "tests/compose/readme_test.go", "TestReadme"},
	{ref{readme, "docker compose --profile observability down"}, "tests/compose/readme_test.go", "TestReadme"},
	{ref{"docs/try-a-fleet.md", "docker compose --profile observability down"}, "tests/compose/readme_test.go", "TestReadme"},
	{ref{"docs/install.md", "make -C ../skein go-client"}, "tests/deploy/install_test.go", "TestGoClientInheritsNoDependencyOfTheServices"},
	{ref{"docs/install.md", "git config"}, "tests/deploy/install_test.go", "TestGoClientFromAGitURL"},
	{ref{"docs/your-web-app.md", "skein keys token"}, "tests/docs/webapp_test.go", "TestWebAppSteps"},
	{ref{"docs/your-web-app.md", "flask run"}, "tests/docs/webapp_test.go", "TestWebAppSteps"},
	{ref{"docs/your-web-app.md", "skein dev"}, "tests/docs/webapp_test.go", "TestWebAppSteps"},
	{ref{"docs/your-web-app.md", "flask notify"}, "tests/docs/webapp_test.go", "TestWebAppSteps"},
	{ref{"docs/edits-and-logouts.md", "flask remove"}, "tests/docs/webapp_test.go", "TestWebAppSteps"},
	{ref{"docs/django-and-rails.md", "skein keys token"}, "tests/outbox/tables_test.go", "TestLiveTables"},
	{ref{"docs/django-and-rails.md", "bin/rails generate"}, "tests/outbox/tables_test.go", "TestLiveTables"},
	{ref{"docs/django-and-rails.md", "skein serve"}, "tests/outbox/tables_test.go", "TestLiveTables"},
	{ref{"docs/one-server.md", "skein keys api"}, "tests/docs/webapp_test.go", "TestWebApp"},
	{ref{"docs/install.md", "go install"}, "tests/deploy/install_test.go", "TestGoInstall"},
	{ref{"docs/backends.md", "curl http://127.0.0.1:5002/v1/publish -d"}, "services/router/http_test.go", "TestCurlCommandsOfTheDocumentation"},
	{ref{"docs/backends.md", "curl http://127.0.0.1:5002/v1/publish/ordered"}, "services/router/http_test.go", "TestCurlCommandsOfTheDocumentation"},
	{ref{"docs/backends.md", "curl -N http://127.0.0.1:5002/v1/subscribe"}, "services/router/http_test.go", "TestCurlCommandsOfTheDocumentation"},
	{ref{"docs/backends.md", "curl http://127.0.0.1:5002/v1/channels/close"}, "services/router/http_test.go", "TestCurlCommandsOfTheDocumentation"},
	{ref{"docs/backends.md", "curl http://127.0.0.1:5002/v1/disconnect"}, "services/router/http_test.go", "TestCurlCommandsOfTheDocumentation"},
	{ref{"docs/backends.md", "curl http://127.0.0.1:5002/v1/presence/list"}, "services/router/http_test.go", "TestCurlCommandsOfTheDocumentation"},
	{ref{"docs/backends.md", "curl http://127.0.0.1:5002/openapi.json"}, "services/router/http_test.go", "TestCurlCommandsOfTheDocumentation"},
	{ref{"docs/erase-a-history.md", "curl http://127.0.0.1:5002/v1/history/clear"}, "tests/compat/erasure_test.go", "TestErasureAsInTheManual"},
	{ref{"docs/erase-a-history.md", "curl http://127.0.0.1:5002/v1/publish"}, "tests/compat/erasure_test.go", "TestErasureAsInTheManual"},
	{ref{"docs/one-server.md", "make deb"}, "tests/debian/debian_test.go", "TestPackageUnderSystemd"},
	{ref{"docs/one-server.md", "apt install"}, "tests/debian/debian_test.go", "TestPackageUnderSystemd"},
	{ref{"docs/deploy.md", "apt install"}, "tests/debian/debian_test.go", "TestPackageUnderSystemd"},
	{ref{"docs/deploy.md", "install -d /etc/skein/tls"}, "tests/debian/debian_test.go", "TestPackageUnderSystemd"},
	{ref{"docs/deploy.md", "install -d -m 0700"}, "tests/debian/debian_test.go", "TestPackageUnderSystemd"},
	{ref{"CONTRIBUTING.md", "make release"}, "tests/release/release_test.go", "TestRelease"},
	{ref{"CONTRIBUTING.md", "ssh-keygen -q"}, "tests/deploy/release_test.go", "TestReleaseIsReproducible"},
	{ref{"CONTRIBUTING.md", "ssh-keygen -Y"}, "tests/deploy/release_test.go", "TestReleaseIsReproducible"},
	{ref{"docs/kubernetes.md", "kubectl create namespace"}, "tests/deploy/docs_test.go", "TestKubernetesDocs"},
	{ref{"docs/kubernetes.md", "cat >values.yaml"}, "tests/deploy/docs_test.go", "TestKubernetesDocsFleets"},
	{ref{"docs/kubernetes.md", "mkdir -p fleet"}, "tests/deploy/docs_test.go", "TestKubernetesDocsFleets"},
	{ref{"docs/kubernetes.md", "kubectl -n skein apply view-last-applied"}, "tests/deploy/docs_test.go", "TestKubernetesDocsAutoscaling"},
	{ref{"docs/kubernetes.md", "skein keys token"}, "tests/kube/helm_test.go", "TestHelm"},
	{ref{"docs/kubernetes.md", "mkdir -p certs"}, "tests/deploy/docs_test.go", "TestKubernetesDocs"},
	{ref{"docs/kubernetes.md", "sk() {"}, "tests/deploy/docs_test.go", "TestKubernetesDocs"},
	{ref{"docs/outbox.md", "skein outbox migrate"}, "tests/outbox/setup_test.go", "TestCommandsOfTheManual"},
	{ref{"examples/python-grpc/README.md", "python3 -m grpc_tools"}, "tests/e2e/generated_test.go", "TestPythonPage"},
	{ref{"docs/python.md", "pip install"}, "tests/backends/python_test.go", "TestPythonGuide"},
	{ref{"docs/python.md", "skein keys token"}, "tests/backends/python_test.go", "TestPythonGuide"},
	{ref{"docs/python.md", "uvicorn"}, "tests/backends/python_test.go", "TestPythonGuide"},
	{ref{"docs/java.md", "sudo apt-get"}, "tests/backends/java_test.go", "TestJavaPageNamesThePackagesOfTheTests"},
	{ref{"docs/java.md", "skein keys token"}, "tests/backends/java_test.go", "TestCommandsOfTheJavaPage"},
	{ref{"docs/java.md", "examples/java-orders/build"}, "tests/backends/java_test.go", "TestCommandsOfTheJavaPage"},
	{ref{"docs/grpc-clients.md", "grpcurl"}, "tests/e2e/generated_test.go", "TestPythonPage"},
	{ref{"docs/compose.md", "SKEIN_TAG="}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/compose.md", "skein init ../my-fleet"}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/compose.md", "docker compose up --detach\n"}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/compose.md", "skein()"}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/compose.md", "skein init .\n"}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/compose.md", "git clone"}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/compose.md", "skein init --update"}, "tests/compose/project_test.go", "TestConversion"},
	{ref{"docs/update-one-service.md", "skein/replace"}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/update-one-service.md", "echo SKEIN_ROUTER_TAG"}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/update-one-service.md", "skein/scale"}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/rotate-secrets.md", "openssl rand -hex"}, "tests/compose/project_test.go", "TestProject"},
	{ref{"docs/test-your-app.md", "export COMPOSE_FILE"}, "tests/compose/develop_test.go", "TestDevelopPage"},
	{ref{"docs/test-your-app.md", "docker compose cp"}, "tests/compose/develop_test.go", "TestDevelopPage"},
	{ref{"docs/test-your-app.md", "CHAT_LISTEN"}, "tests/compose/develop_test.go", "TestDevelopPage"},
	{ref{"docs/test-your-app.md", "export CHAT_TOKEN"}, "tests/compose/develop_test.go", "TestDevelopPage"},
	{ref{"docs/test-your-app.md", "curl"}, "tests/compose/develop_test.go", "TestDevelopPage"},
	{ref{"docs/test-your-app.md", "docker compose run"}, "tests/compose/develop_test.go", "TestDevelopPage"},
	{ref{"docs/update-one-service.md", "echo 'router"}, "tests/deploy/one_service_test.go", "TestUpdateOneServiceInKubernetes"},
	{ref{"docs/update-one-service.md", "sed"}, "tests/deploy/one_service_test.go", "TestUpdateOneServiceInKubernetes"},
	{ref{"docs/update-one-service.md", "editor"}, "tests/debian/debian_test.go", "TestPackageUnderSystemd"},
	{ref{"docs/update-one-service.md", "dpkg-deb"}, "tests/debian/debian_test.go", "TestPackageUnderSystemd"},
	{ref{"docs/rotate-secrets.md", "skein keys token"}, "tests/e2e/rotation_test.go", "TestRulesAndSecretsChangeUnderTraffic"},
	{ref{"docs/rotate-secrets.md", "cp new.key"}, "tests/e2e/rotation_test.go", "TestRulesAndSecretsChangeUnderTraffic"},
	{ref{"docs/rotate-secrets.md", "echo"}, "tests/e2e/rotation_test.go", "TestRulesAndSecretsChangeUnderTraffic"},
	{ref{"docs/rotate-secrets.md", "cp new.secret"}, "tests/e2e/rotation_test.go", "TestRulesAndSecretsChangeUnderTraffic"},
	{ref{"docs/rotate-secrets.md", "skein keys api"}, "tests/e2e/rotation_test.go", "TestRulesAndSecretsChangeUnderTraffic"},
	{ref{"docs/rotate-secrets.md", "skein keys certs"}, "tests/e2e/rotation_test.go", "TestRulesAndSecretsChangeUnderTraffic"},
	{ref{"docs/rotate-secrets.md", "mkdir new-certs"}, "tests/e2e/rotation_test.go", "TestRulesAndSecretsChangeUnderTraffic"},
	{ref{"docs/rotate-secrets.md", "skein keys rotate"}, "tests/e2e/rotation_test.go", "TestRulesAndSecretsChangeUnderTraffic"},
	{ref{"docs/handlers.md", "curl -sI"}, "tests/docs/keep_alive_test.go", "TestCheckOfKeepAlivePrintsTheTimeout"},
	{ref{"examples/jetstream-consumer/README.md", "npm ci"}, "tests/e2e/phoenixjs_test.go", "TestPhoenixJS"},
	{ref{"docs/server-sent-events.md", "curl -N"}, "tests/e2e/phoenixjs_test.go", "TestPhoenixJS"},
	{ref{"docs/security.md", "mkdir -p certs"}, "tests/e2e/security_docs_test.go", "TestCommandsOfTheSecurityPage"},
	{ref{"docs/grpc-handlers.md", "mkdir -p handler-certs"}, "tests/e2e/handler_tls_test.go", "TestTLSForOneHandler"},
	{ref{"docs/security.md", "skein keys gossip"}, "tests/e2e/security_docs_test.go", "TestCommandsOfTheSecurityPage"},
	{ref{"docs/security.md", "skein keys api"}, "tests/e2e/security_docs_test.go", "TestCommandsOfTheSecurityPage"},
	{ref{"examples/phoenix/README.md", "export SKEIN_HANDLER_SECRET"}, "tests/recipe/readme_test.go", "TestCommandsOfTheReadme"},
	{ref{"examples/go-chat/README.md", "./run"}, "tests/e2e/examples/chat_test.go", "TestGoChat"},
	{ref{"examples/python-inbox/README.md", "./run"}, "tests/inbox/browser_test.go", "TestInboxInChromium"},
	{ref{"examples/workspace/README.md", "./run"}, "tests/workspace/browser_test.go", "TestWorkspaceInChromium"},
	{ref{"examples/ai-chat/README.md", "./run"}, "tests/workspace/browser_test.go", "TestAIChatInChromium"},
	{ref{"examples/ai-chat/nextjs.md", "npm pack"}, "tests/workspace/browser_test.go", "TestAIChatInNextJS"},
	{ref{"examples/ai-chat/nextjs.md", "mkdir chat"}, "tests/workspace/browser_test.go", "TestAIChatInNextJS"},
	{ref{"examples/ai-chat/nextjs.md", "skein keys token"}, "tests/workspace/browser_test.go", "TestAIChatInNextJS"},
	{ref{"examples/ai-chat/nextjs.md", "skein dev"}, "tests/workspace/browser_test.go", "TestAIChatInNextJS"},
	{ref{"examples/ai-chat/nextjs.md", "npx esbuild"}, "tests/workspace/browser_test.go", "TestAIChatInNextJS"},
	{ref{"examples/ai-chat/nextjs.md", "npx next"}, "tests/workspace/browser_test.go", "TestAIChatInNextJS"},
	{ref{"examples/node-chat/README.md", "npm start"}, "tests/e2e/examples/chat_test.go", "TestNodeChat"},
	{ref{"docs/go.md", "cp -R"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"docs/go.md", "createdb chat\n"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"docs/go.md", "go mod tidy\n"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"examples/go-postgres/README.md", "curl -b user=ada http"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"examples/go-postgres/README.md", "curl -b user=bob"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"examples/go-postgres/README.md", "psql"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"examples/go-postgres/README.md", "curl -b user=ada -X DELETE"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"examples/go-postgres/README.md", "curl -b user=ada -X POST http://127.0.0.1:8000/bans"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"examples/go-postgres/README.md", "curl -b user=ada -X POST http://127.0.0.1:8000/rooms"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"examples/go-postgres/README.md", "OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318 skein"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"examples/go-postgres/README.md", "OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318 OTEL_"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
	{ref{"docs/go.md", "createdb chat_test"}, "tests/outbox/go_guide_test.go", "TestGoGuide"},
}

// rehearsed lists blocks that no test can run, with the reason. The tests run them with
// scripts that replace the programs, and only check whether the commands, flags, make
// targets and files exist.
var rehearsed = []struct {
	ref

	reason string
}{
	{ref{readme, "git clone"}, "it needs the public repository"},
	{ref{readme, "make test"}, "it would run this test again"},
	{ref{"docs/compose.md", "docker compose up --detach collector"}, "it needs a registry; TestReadme starts the same services"},
	{ref{"docs/one-server.md", "docker compose"}, "it needs a registry; tests/compose starts the same file with its own image"},
	{ref{"docs/install.md", "git clone"}, "it needs the public repository"},
	{ref{"docs/install.md", "npm pack"}, "it needs a registry; tests/phoenixjs packs and uses both packages"},
	{ref{"docs/live-tables.md", "export DATABASE_URL"}, "it needs your database; tests/outbox migrates one of its own"},
	{ref{"docs/live-tables.md", "flask run"}, "it needs your database; the browser judge runs both programs with one of its own"},
	{ref{"tests/bench/README.md", "make bench"}, "it takes many minutes"},
	{ref{"docs/performance.md", "bin/skein bench join"}, "it takes minutes, and contains process ids"},
	{ref{"tests/bench/README.md", "SKEIN_BIN="}, "it takes minutes; tests/e2e runs it with fewer users"},
	{ref{"tests/bench/README.md", ".ci/bench scale"}, "it takes many minutes; the part scale runs it before a release"},
	{ref{"tests/bench/README.md", "make build"}, "it boots a guest, and takes many minutes"},
	{ref{"docs/verify.md", "skein verify"}, "it needs a public fleet; tests/chaos runs it while processes fail"},
	{ref{"docs/security.md", "skein-router --id router-1"}, "it needs three machines; tests/e2e runs it on loopback"},
	{ref{"docs/sizing.md", "sudo sysctl"}, "it changes kernel settings"},
	{ref{"deploy/haproxy/README.md", "EDGE_1="}, "it needs other machines; tests/balancer uses the same files on loopback"},
	{ref{"deploy/nginx/README.md", "nginx -c"}, "it does not end; tests/balancer uses the same files"},
}

// TestEveryBlockIsTested checks that each block is in exactly one of the tables.
func TestEveryBlockIsTested(t *testing.T) {
	blocks := read(t)
	times := map[block]int{}
	count := func(r ref) { times[find(t, blocks, r)]++ }
	for _, s := range stories {
		for _, r := range s.blocks {
			count(r)
		}
	}
	for _, e := range elsewhere {
		count(e.ref)
		text, err := os.ReadFile(filepath.Join(process.Root(), e.file))
		if err != nil || !strings.Contains(string(text), "func "+e.test+"(t *testing.T)") {
			t.Errorf("%s does not contain %s, which should run a block of %s (%v)", e.file, e.test, e.page, err)
		}
	}
	for _, e := range rehearsed {
		count(e.ref)
	}
	for _, b := range blocks {
		if times[b] != 1 {
			t.Errorf("%s is in %d of the tables, want one: run it in a story, or add the reason why this is impossible:\n%s", b, times[b], b.text)
		}
	}
}

func TestRehearsals(t *testing.T) {
	blocks := read(t)
	for _, e := range rehearsed {
		b := find(t, blocks, e.ref)
		t.Run(b.String(), func(t *testing.T) {
			if e.reason == "" {
				t.Error("the reason why no test can run it is missing")
			}
			if out, err := rehearse(t, b); err != nil {
				t.Errorf("%v:\n%s\n%s", err, b.text, out)
			}
		})
	}
}

// TestRehearsalsFindMistakes checks that a wrong command, flag or file name fails.
func TestRehearsalsFindMistakes(t *testing.T) {
	for _, text := range []string{
		"bin/skein nonsense",
		"bin/skein rebalance nonsense",
		"skein members --nonsense",
		"bin/skein-edge --nonsense",
		"make nonsense",
		"docker compose -f deploy/compose/nonsense.yaml up",
		"docker compose -f deploy/compose/compose.yaml nonsense",
		"kubectl apply -k deploy/nonsense",
		"node tests/nonsense.mjs",
		"sudo sysctl -w net.nonsense=1",
		"nonsense",
		"if",
	} {
		if out, err := rehearse(t, block{page: readme, text: text + "\n"}); err == nil {
			t.Errorf("found no mistake in %s: %s", text, out)
		}
	}
}
