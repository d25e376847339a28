//go:build e2e

package handlers

import (
	"bytes"
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// server is a program that runs the handler.
type server struct {
	name, scheme string
	command      string // with ADDRESS for the address on which it listens
	nginx        string // if nginx stands in front, its directive listen
	closes       bool   // it closes each connection after one response
}

const (
	node     = "node app.mjs http ADDRESS"
	gunicorn = "gunicorn app --bind ADDRESS --timeout 0"
	puma     = "puma app.ru --environment production --early-hints --threads 0:256 --bind "
)

var servers = []server{
	{name: "grpc", scheme: "grpc"},
	{name: "node", scheme: "http", command: node},
	{name: "node-tls", scheme: "https", command: "node app.mjs https ADDRESS"},
	{name: "node-h2", scheme: "https", command: "node app.mjs h2 ADDRESS"},
	{name: "gunicorn", scheme: "http", command: gunicorn + " --threads 32 --keep-alive 5"},
	{name: "gunicorn-sync", scheme: "http", command: gunicorn + " --workers 4", closes: true},
	{name: "puma", scheme: "http", command: puma + "tcp://ADDRESS"},
	{name: "puma-tls", scheme: "https", command: puma + "ssl://ADDRESS?key=key.pem&cert=cert.pem"},
	{name: "nginx", scheme: "http", command: node, nginx: "ADDRESS"},
	{name: "nginx-tls", scheme: "https", command: node, nginx: "ADDRESS ssl"},
	{name: "nginx-h2", scheme: "https", command: node, nginx: "ADDRESS ssl http2"},
}

// backend is a running server. Both releases call the same one.
type backend struct {
	server

	address, folder string
}

// request is a line in the backend's file of requests.
type request struct {
	Path    string
	Headers []string
	Body    string
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s server) start(t *testing.T) *backend {
	addresses := process.Addresses(t, 2)
	b := &backend{server: s, address: addresses[0], folder: t.TempDir()}
	must(t, os.CopyFS(b.folder, os.DirFS("testdata")))

	certify := exec.Command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
		"-subj", "/CN=app", "-addext", "subjectAltName=IP:"+process.Host(),
		"-keyout", b.file("key.pem"), "-out", b.file("cert.pem"))
	if output, err := certify.CombinedOutput(); err != nil {
		t.Fatalf("openssl: %v: %s", err, output)
	}

	switch {
	case s.scheme == "grpc":
		b.serveGRPC(t)
	case s.nginx == "":
		b.launch(t, s.command, b.address)
	default:
		template, err := os.ReadFile(b.file("nginx.conf"))
		must(t, err)
		listen := strings.ReplaceAll(s.nginx, "ADDRESS", b.address)
		config := strings.NewReplacer("LISTEN", listen, "UPSTREAM", addresses[1]).Replace(string(template))
		must(t, os.WriteFile(b.file("nginx.conf"), []byte(config), 0o600))

		b.launch(t, s.command, addresses[1])
		b.launch(t, "/usr/sbin/nginx -e stderr -p . -c nginx.conf", b.address)
	}
	return b
}

func (b *backend) file(name string) string { return filepath.Join(b.folder, name) }

func (b *backend) launch(t *testing.T, command, address string) {
	words := strings.Fields(strings.ReplaceAll(command, "ADDRESS", address))
	program := process.New(t, filepath.Base(words[0]), words[0], "", words[1:]...).In(b.folder).AsGroup()
	program.Launch(t)
	t.Cleanup(func() { program.Kill(t) }) // a graceful stop would wait for the requests that hang

	process.Eventually(t, 2*process.Patience, command+" listens", func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
}

// target returns the address of the handler for a namespace. Each URL has its own connections in a router, so a
// failure in one namespace does not end the reuse of connections in another.
func (b *backend) target(namespace string) string {
	if b.scheme == "grpc" {
		return "grpc://" + b.address
	}
	return b.scheme + "://user:password@" + b.address + "/" + namespace + "?a=b"
}

// requests returns the requests that have come from a side.
func (b *backend) requests(t *testing.T, from *side) (all []request) {
	text, err := os.ReadFile(b.file("requests"))
	must(t, err)
	for line := range bytes.Lines(text) {
		if bytes.Contains(line, []byte(from.mark())) {
			var r request
			must(t, json.Unmarshal(line, &r))
			all = append(all, r)
		}
	}
	return all
}
