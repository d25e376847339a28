//go:build e2e && conda

package balancer

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// TestDocumentedProxies runs the configurations of docs/load-balancers.md. The proxies have no
// admin port, and connect only to the edges.
func TestDocumentedProxies(t *testing.T) {
	for _, w := range []config{{name: "caddy", start: caddy}, {name: "traefik", start: traefik}} {
		t.Run(w.name, func(t *testing.T) {
			t.Run("drain", func(t *testing.T) {
				f := plan{}.start(t) // with the default drain-delay
				f.startEdges(t, 2)
				drained(t, f, w.start(t, f.hosts()))
			})
			t.Run("transports and headers", func(t *testing.T) {
				b, f := withBackend(t)
				carries(t, b, w, w.start(t, f.hosts()))
			})
		})
	}
}

func caddy(t *testing.T, hosts []string) *balancer {
	t.Helper()
	listen := process.Addresses(t, 1)[0]
	host, port, _ := net.SplitHostPort(listen)
	global := "{\nadmin off\nauto_https off\npersist_config off\ndefault_bind " + host + "\n}\n"
	text := global + strings.Replace(documented(t, "caddy", hosts), "chat.example.com", "http://:"+port, 1)
	return proxy(t, listen, text, "caddy", "run", "--adapter", "caddyfile", "--config")
}

func traefik(t *testing.T, hosts []string) *balancer {
	t.Helper()
	listen := process.Addresses(t, 1)[0]
	return proxy(t, listen, documented(t, "yaml", hosts), "traefik", "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
		"--entryPoints.web.address="+listen, "--providers.file.filename")
}

// documented returns the block of the page in a language, with the addresses of two edges.
func documented(t *testing.T, language string, hosts []string) string {
	t.Helper()
	block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(shipped(t, "../docs/load-balancers.md"))
	if block == nil {
		t.Fatalf("the page has no block in %s", language)
	}
	return strings.NewReplacer("10.0.0.1", hosts[0], "10.0.0.2", hosts[1]).Replace(block[1])
}

// proxy starts a tool, with the file of its configuration as the last argument.
func proxy(t *testing.T, listen, text string, command ...string) *balancer {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "proxy.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p := process.New(t, command[0], process.Root()+"/.ci/tool", listen, append(command, file)...).With("XDG_DATA_HOME=" + dir)
	p.Start(t) // until /readyz reaches an edge
	return &balancer{Process: p, listen: listen}
}
