//go:build e2e

package release

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// github imitates the calls with which gh manages one release.
type github struct {
	mu      sync.Mutex
	broken  bool           // whether uploads and deletions fail
	release map[string]any // nil if there is none
	assets  map[string]string
}

func (g *github) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const base = "/api/v3/repos/owner/skein/releases"
	body, _ := io.ReadAll(r.Body) // the test compares the uploads
	g.mu.Lock()
	defer g.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	respond := json.NewEncoder(w).Encode
	url := "https://" + r.Host + base + "/1"
	switch call := r.Method + " " + strings.TrimPrefix(r.URL.Path, base); {
	case call == "POST /api/graphql" && strings.Contains(string(body), "ref("):
		fmt.Fprint(w, `{"data": {"repository": {"ref": {"id": "tag"}}}}`)
	case call == "POST /api/graphql":
		fmt.Fprint(w, `{"data": {"repository": {"release": null}}}`)
	case call == "GET " && g.release == nil:
		fmt.Fprint(w, "[]")
	case call == "GET ":
		respond([]any{g.release})
	case call == "POST " && g.release == nil:
		g.assets = map[string]string{}
		g.release = map[string]any{"id": 1, "url": url, "upload_url": url + "/assets", "assets": []any{map[string]string{"name": "SHA256SUMS", "url": url + "/sums"}}}
		fallthrough
	case call == "PATCH /1":
		json.Unmarshal(body, &g.release)
		respond(g.release)
	case call == "POST /1/assets" && !g.broken:
		g.assets[r.URL.Query().Get("name")] = string(body)
		fmt.Fprint(w, "{}")
	case call == "DELETE /1" && !g.broken:
		g.release = nil
		w.WriteHeader(http.StatusNoContent)
	case strings.Contains(call, " /tags/") && g.release["draft"] == any(false):
		respond(g.release)
	case call == "GET /1/sums":
		fmt.Fprint(w, g.assets["SHA256SUMS"])
	default:
		http.NotFound(w, r)
	}
}

// uploads runs the real gh. The first run leaves a draft.
func (r *rehearsal) uploads(t *testing.T) {
	g := &github{broken: true}
	server := httptest.NewTLSServer(g)
	defer server.Close()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ca.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	script := fmt.Sprintf(`export GH_HOST=%s GH_CONFIG_DIR=%[2]q GH_ENTERPRISE_TOKEN=test GH_NO_UPDATE_NOTIFIER=1 GH_TELEMETRY=false
		.ci/tool gh --version # installs it
		SSL_CERT_FILE=%[2]q/ca.pem %s TO= GITHUB=owner/skein`, server.Listener.Addr(), dir, publish)

	r.fails(t, script, "HTTP 404")
	g.mu.Lock()
	if g.release["draft"] != any(true) {
		t.Errorf("a failed upload has left %v", g.release)
	}
	g.broken = false
	g.mu.Unlock()

	r.run(t, r.clone, script)
	if out := r.run(t, r.clone, script); !strings.Contains(out, "already published") {
		t.Errorf("a repeated run printed:\n%s", out)
	}
	server.Close()
	g.assets["NOTES.md"] = fmt.Sprint(g.release["body"])
	for name := range strings.FieldsSeq(r.run(t, r.published, "ls")) {
		if g.assets[name] != read(t, r.published, name) {
			t.Errorf("GitHub has another %s than the folder", name)
		}
	}
}
