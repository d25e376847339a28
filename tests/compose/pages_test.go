//go:build e2e

package compose

import (
	"archive/tar"
	"strings"
	"testing"
)

// browse runs steps of tests/phoenixjs/web/demo-visit-main.mjs in Chromium, and returns what it prints.
func (m *machine) browse(t *testing.T, steps ...string) string {
	t.Helper()
	return m.run(t, `node "$ROOT/tests/phoenixjs/web/demo-visit-main.mjs" `+strings.Join(steps, " "))
}

// startReader returns a machine with the images that the fleet of the README would pull.
func startReader(t *testing.T) *machine {
	t.Helper()
	m := startMachine(t)
	m.removeContainers(t)
	m.env = append(m.env, "SKEIN_NOFILE=4096") // works on any machine
	m.importHAProxy(t)
	m.importValkey(t)
	return m
}

// importObservability creates replacements for the images of the profile observability. Jaeger is built from the
// OpenTelemetry collector, so it also runs the collector's file. Debian has no Grafana, so that container only waits.
func (m *machine) importObservability(t *testing.T) {
	t.Helper()
	m.importJaeger(t)
	m.docker(t, "tag", "jaegertracing/jaeger:2.12.0", "otel/opentelemetry-collector:0.139.0")
	m.importImage(t, "prom/prometheus:v3.13.7", []string{
		"USER 65534", "WORKDIR /prometheus", `ENTRYPOINT ["/usr/bin/prometheus"]`,
		`CMD ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]`,
	}, func(i image) {
		i.program("/usr/bin/prometheus")
		i.folder("/usr/share/prometheus", "/usr/share/prometheus")
		i.header(&tar.Header{Typeflag: tar.TypeDir, Name: "prometheus/", Mode: 0o755, Uid: 65534})
	})
	waits := []string{`ENTRYPOINT ["/bin/sh", "-c", "trap 'exit 0' TERM; /bin/sleep 1d & wait"]`}
	m.importImage(t, "grafana/grafana:12.4.10", waits, func(i image) {
		i.program("/bin/sh")
		i.program("/bin/sleep")
	})
}

// TestOtherFilesServeTheirPages opens the pages of the Compose files that the README does not start.
func TestOtherFilesServeTheirPages(t *testing.T) {
	t.Parallel()
	m := startReader(t)
	m.loadFleetImages(t)
	m.env = append(m.env, "SKEIN_ROUTER_COUNT=2", "SKEIN_EDGE_COUNT=2", "SKEIN_PRESENCE_COUNT=1")
	const loudPage = "loud=" + dashboardPage
	for _, c := range []struct {
		files, variables string
		steps            []string
	}{
		{"compose.yaml", "SKEIN_PUBLISH=4000", []string{loudPage}},
		{"sites.yaml", "", []string{"chat=http://127.0.0.1:4100,http://127.0.0.1:4200"}},
	} {
		t.Run(c.files, func(t *testing.T) {
			files := strings.ReplaceAll(" "+c.files, " ", " -f deploy/compose/")
			compose := c.variables + " docker compose" + files
			m.run(t, compose+" up --no-build -d")
			m.until(t, `! docker ps | grep -E 'starting|unhealthy'`)
			m.browse(t, c.steps...)
			m.run(t, compose+" down --volumes --timeout 1")
		})
	}
}

// TestBalancerFitsItsLimitOfDescriptors gives HAProxy more clients than it has descriptors for, and then the default.
func TestBalancerFitsItsLimitOfDescriptors(t *testing.T) {
	t.Parallel()
	m := startReader(t)
	m.loadFleetImages(t)
	m.env = append(m.env, "SKEIN_ROUTER_COUNT=1", "SKEIN_EDGE_COUNT=1", "SKEIN_PRESENCE_COUNT=1")
	const compose = "docker compose -f deploy/compose/compose.yaml "
	m.run(t, "SKEIN_MAX_CLIENTS=20000 "+compose+"up --no-build -d")
	m.until(t, compose+"logs balancer | grep 'Cannot raise FD limit'")
	m.until(t, compose+"ps balancer | grep -i restarting")
	m.run(t, compose+"up -d")
	m.until(t, compose+"ps balancer | grep -F '(healthy)' && curl -fsS "+demoPage)
}
