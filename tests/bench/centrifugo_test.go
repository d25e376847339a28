//go:build bench && linux

package bench

import (
	"bytes"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
	"github.com/skein-mesh/skein/tests/wsclient"
)

var centrifugoProgram = flag.String("centrifugo", "", "program of Centrifugo 6, beside which only the workloads run")

var centrifugo = contender{name: "Centrifugo"}

func centrifugoSettings() string { return filepath.Join(process.Root(), "tests/bench/centrifugo.yaml") }

// centrifugoPath finds the program as a shell would.
func centrifugoPath(t *testing.T) string {
	t.Helper()
	if rest, ok := strings.CutPrefix(*centrifugoProgram, "~/"); ok { // zsh leaves this in an argument of make
		home, err := os.UserHomeDir()
		check(t, err)
		return filepath.Join(home, rest)
	}
	if path, err := exec.LookPath(*centrifugoProgram); err == nil && !strings.Contains(*centrifugoProgram, "/") {
		return path
	}
	return fromRoot(*centrifugoProgram)
}

// describeCentrifugo returns its version and its settings, if it can run the rows with them.
func describeCentrifugo(t *testing.T, rows []row) string {
	t.Helper()
	_, missing := exec.LookPath("redis-server")
	if missing != nil && slices.ContainsFunc(rows, func(r row) bool { return !strings.HasPrefix(r.name, "serve-") }) {
		t.Fatal("two nodes of Centrifugo need Redis: install redis-server, or choose ROWS='serve-.*'")
	}
	run := func(args ...string) []byte {
		output, err := exec.CommandContext(t.Context(), centrifugoPath(t), args...).CombinedOutput()
		if err != nil {
			t.Fatalf("CENTRIFUGO must name a program of Centrifugo 6, but its command %q failed: %v\n%s", args[0], err, output)
		}
		return output
	}
	version := run("version")
	if !bytes.HasPrefix(version, []byte("Centrifugo")) {
		t.Fatalf("CENTRIFUGO must name a program of Centrifugo 6, but its version is %q", version)
	}
	run("checkconfig", "--strict", "--config", centrifugoSettings())
	settings, err := os.ReadFile(centrifugoSettings())
	check(t, err)
	return fmt.Sprintf("%s\n%s", version, settings)
}

// startCentrifugo starts one node in place of skein serve, and two nodes with Redis in place of a fleet.
func (w workload) startCentrifugo(t *testing.T, shape layout, apiKey string) *server {
	t.Helper()
	target, authority := w.startBackend(t, http.HandlerFunc(allowPublish))

	s, nodes := &server{name: centrifugo.name}, 1
	env := []string{
		maxProcs(), "CENTRIFUGO_HTTP_API_KEY=" + apiKey,
		"CENTRIFUGO_CHANNEL_PROXY_PUBLISH_ENDPOINT=" + target, "SSL_CERT_FILE=" + authority,
		fmt.Sprintf(`CENTRIFUGO_CHANNEL_PROXY_PUBLISH_HTTP_STATIC_HEADERS={"X-Secret":%q}`, rand.Text()),
	}
	if shape != oneServer {
		redis := redistest.Start(t)
		s.redis, nodes = redis.Process.Pid, 2
		env = append(env, "CENTRIFUGO_ENGINE_TYPE=redis", "CENTRIFUGO_ENGINE_REDIS_ADDRESS="+redis.Address())
	}
	s.listen = process.Addresses(t, nodes)
	s.http = s.listen
	for i, address := range s.listen {
		own := env
		if w.grpc && i == 0 {
			s.grpc = process.Addresses(t, 1)[0]
			own = slices.Concat(env, centrifugoGRPC(t, s.grpc, apiKey))
		}
		s.edges = append(s.edges, startNode(t, fmt.Sprint("node-", i), address, own))
	}
	return s
}

// startDistantNode starts one node for the rows trips-*, with further variables.
func startDistantNode(t *testing.T, env ...string) *server {
	t.Helper()
	env = append([]string{
		maxProcs(), "CENTRIFUGO_HTTP_API_INSECURE=true", "CENTRIFUGO_UNI_SSE_ENABLED=true",
		"CENTRIFUGO_WEBSOCKET_MESSAGE_SIZE_LIMIT=1048576",
	}, env...)
	address := process.Addresses(t, 1)
	return &server{listen: address, http: address, edges: []*process.Process{startNode(t, "node", address[0], env)}}
}

// startNode returns when the node listens. It does so only after it has reached its Redis.
func startNode(t *testing.T, id, address string, env []string) *process.Process {
	t.Helper()
	host, port, err := net.SplitHostPort(address)
	check(t, err)

	p := process.New(t, id, centrifugoPath(t), "", "--config", centrifugoSettings())
	p.In(t.TempDir()).With(env...).With("CENTRIFUGO_HTTP_SERVER_ADDRESS="+host, "CENTRIFUGO_HTTP_SERVER_PORT="+port)
	p.Launch(t)
	process.Eventually(t, process.Patience, id+" listens", func() bool {
		p.Alive(t)
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return p
}

// centrifugoGRPC returns the variables that open the gRPC API of a node.
func centrifugoGRPC(t *testing.T, address, apiKey string) []string {
	t.Helper()
	host, port, err := net.SplitHostPort(address)
	check(t, err)

	const prefix = "CENTRIFUGO_GRPC_API_"
	return []string{prefix + "ENABLED=true", prefix + "ADDRESS=" + host, prefix + "PORT=" + port, prefix + "KEY=" + apiKey}
}

// allowPublish is a backend that lets Centrifugo publish each message.
func allowPublish(w http.ResponseWriter, r *http.Request) {
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, `{"result":{}}`)
}

// centrifuge is the JSON protocol of Centrifugo's clients, and its API.
type centrifuge struct{}

func (centrifuge) path() string { return "/connection/websocket" }

func (centrifuge) joins(topic string, _ bool) []string {
	return []string{`{"id":1,"connect":{}}`, fmt.Sprintf(`{"id":2,"subscribe":{"channel":%q}}`, topic)}
}

func (centrifuge) push(n int, topic, payload string) string {
	return fmt.Sprintf(`{"id":%d,"publish":{"channel":%q,"data":%s}}`, n+2, topic, payload)
}

func (centrifuge) publish(topic, payload, key string) (path, body string, header http.Header) {
	return "/api/publish", fmt.Sprintf(`{"channel":%q,"data":%s}`, topic, payload), http.Header{"X-Api-Key": {key}}
}

func (centrifuge) read(socket *wsclient.Conn, message []byte) (topic []byte, accepted bool, err error) {
	if rest, ok := bytes.CutPrefix(message, []byte(`{"push":{"channel":"`)); ok {
		topic, _, _ = bytes.Cut(rest, []byte(`"`))
		return topic, false, nil
	}
	switch {
	case string(message) == "{}": // a ping
		return nil, false, socket.Text("{}")
	case bytes.HasPrefix(message, []byte(`{"id":`)) && !bytes.Contains(message, []byte(`"error":`)):
		return nil, true, nil
	}
	return nil, false, fmt.Errorf("received %s", message)
}
