//go:build e2e

package backends

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// installPackage builds the wheel of the Python package, and installs it in the folder "package".
const installPackage = `[ -e "$RELEASE/clients/python" ] || exit 0
	python="$ROOT/.ci/tool python-web"
	(cd "$RELEASE/clients/python" && $python -m flit_core.wheel -o "$BUILT_DRIVERS")
	$python -m pip install --no-index --no-deps --target package skein_mesh-*.whl`

// packageDriver lacks only its argument.
const packageDriver = `PYTHONPATH=package exec "$DRIVERS/../../../.ci/tool" python-web -B "$DRIVERS/package.py" `

func usesPackage(name string) bool { return name == "package" || name == "asyncio" }

func pinned() string { return filepath.Join(process.Root(), ".ci/tool") }

// The package's own tests include Gunicorn and Celery.
func TestPythonPackage(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	f.routers[0].Start(t)

	folder := filepath.Join(process.Root(), "clients/python/tests")
	cmd := exec.CommandContext(t.Context(), pinned(), "python-web", "-m", "unittest", "discover", "-v", "-s", folder)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "PYTHONPATH="+built("package"), "BROKER="+redistest.Start(t).Address(),
		"SKEIN_ROUTER="+f.address(1)+":5000", "SKEIN_API_KEY="+f.key,
		"SKEIN_TLS_CA="+f.ca, "SKEIN_TLS_SERVER_NAME=skein.internal")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Error(err)
	}
	t.Logf("%s", out)
}

// pythonReader follows docs/python.md in a folder beside a checkout.
type pythonReader struct {
	t   *testing.T
	dir string
}

// start runs a script of the page, and waits until it has printed a text.
func (r pythonReader) start(id, script, prints string) *process.Process {
	r.t.Helper()
	const programs = `python3() { "$TOOL" python-web "$@"; }
		pip() { python3 -m pip "$@" --no-index --no-deps --no-build-isolation --target .; }
		uvicorn() { python3 -m uvicorn "$@"; }
		`
	p := process.New(r.t, id, "bash", "", "-ec", programs+script+"\nsleep infinity").In(r.dir).AsGroup()
	p.With("PATH="+program("")+":"+os.Getenv("PATH"), "TOOL="+pinned()).Launch(r.t)
	r.await(p, prints)
	return p
}

func (r pythonReader) await(p *process.Process, prints string) {
	r.t.Helper()
	process.Eventually(r.t, patience, p.ID+" prints "+prints, func() bool {
		p.Alive(r.t)
		return strings.Contains(p.Output.String(), prints)
	})
}

// It needs the same ports as the Java page, so it is not parallel.
func TestPythonGuide(t *testing.T) {
	page, r := read(t, "docs/python.md"), pythonReader{t, filepath.Join(t.TempDir(), "project")}
	if err := os.Mkdir(r.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(process.Root(), filepath.Join(r.dir, "../skein")); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(r.dir, "skein.yaml"), blocks(page, "yaml")[0])
	for _, code := range blocks(page, "python") {
		name, _, _ := strings.Cut(strings.TrimPrefix(code, "# "), "\n")
		write(t, filepath.Join(r.dir, name), code)
	}

	commands := blocks(page, "sh")
	r.start("pip", commands[0], "Successfully installed skein-mesh")
	r.start("skein", commands[1], "127.0.0.1:4000")
	r.start("send", "python3 send.py", "'text': 'Hello'")
	listener := r.start("listen", "python3 listen.py", "load your state now")
	r.start("send again", "python3 send.py", "'text': 'Hello'")
	r.await(listener, "room:1 tick {'n': 1}")
	r.await(listener, "room:2 tick {'n': 2}")
	if strings.Contains(listener.Output.String(), "Hello") {
		t.Error("the same key has published twice")
	}

	service := r.start("service", commands[2], "following room:1")
	r.await(service, "Uvicorn running")
	chatWithService(t)
	r.await(listener, "room:1 message {'text': 'pong'}")
	r.start("unsigned", "curl --noproxy '*' -si -d '{}' http://127.0.0.1:8000/skein/join", "400 Bad Request")
}

// chatWithService logs in, and ends with the message that the service answers.
func chatWithService(t *testing.T) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:8000/token", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := new(http.Client).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var login struct{ Token string }
	if err := json.NewDecoder(response.Body).Decode(&login); err != nil {
		t.Fatal(err)
	}

	conn, upgrade, err := wsclient.Upgrade(t.Context(), "127.0.0.1:4000", wsclient.Path+"&token="+login.Token, nil)
	if conn == nil {
		t.Fatalf("got status %d and %v, want a socket", upgrade.Status, err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	for _, step := range []struct{ ref, frame, want string }{
		{"0", `["1","0","room:2","phx_join",{}]`, `"reason":"not your room"`},
		{"1", `["1","1","room:1","phx_join",{}]`, `"status":"ok"`},
		{"2", `["1","2","room:1","message",{}]`, `"reason":"invalid message"`},
		{"3", `["1","3","room:1","message",{"text":"ping"}]`, `"status":"ok"`},
	} {
		if got := reply(conn, step.ref, step.frame); !strings.Contains(got, step.want) {
			t.Errorf("%s: got %s, want %s", step.frame, got, step.want)
		}
	}
}
