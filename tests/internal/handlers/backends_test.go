//go:build e2e

package handlers

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// server is a program that runs the handler.
type server struct {
	name, scheme string
	command      string // with ADDRESS for the address on which it listens
	nginx        string // if nginx stands in front, its directive listen
	directives   string // further ones for nginx or Apache
	closes       bool   // it closes each connection after one response
}

func (s server) String() string { return s.name }

const (
	node     = "node app.mjs http ADDRESS"
	nodeTLS  = "node app.mjs https ADDRESS"
	nodeH2   = "node app.mjs h2 ADDRESS"
	uvicorn  = "uvicorn app:application --interface wsgi --no-access-log --host HOST --port PORT"
	gunicorn = "gunicorn app --bind ADDRESS --timeout 0"
	puma     = "puma app.ru --environment production --early-hints --threads 0:256 --bind "
)

var servers = []server{
	{name: "grpc", scheme: "grpc"},
	{name: "node", scheme: "http", command: node},
	{name: "node-tls", scheme: "https", command: nodeTLS},
	{name: "node-h2", scheme: "https", command: nodeH2},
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

// install prepares the folder of a server, with a certificate for a host.
func (s server) install(t *testing.T, host string) *backend {
	b := &backend{server: s, address: process.Addresses(t, 1)[0], folder: t.TempDir()}
	must(t, os.CopyFS(b.folder, os.DirFS("testdata")))

	certify := exec.Command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
		"-subj", "/CN=app", "-addext", "subjectAltName=IP:"+host,
		"-keyout", b.file("key.pem"), "-out", b.file("cert.pem"))
	if output, err := certify.CombinedOutput(); err != nil {
		t.Fatalf("openssl: %v: %s", err, output)
	}
	return b
}

func (s server) start(t *testing.T) *backend {
	b := s.install(t, process.Host())
	switch {
	case s.scheme == "grpc":
		b.serveGRPC(t)
	case s.nginx == "":
		b.launch(t, s.command, b.address)
	default:
		upstream := process.Addresses(t, 1)[0]
		b.launch(t, s.command, upstream)
		b.launchNginx(t, upstream)
	}
	return b
}

// sideBySide runs subtests that only wait, so that they do not count towards the limit of parallel tests.
func sideBySide[T fmt.Stringer](t *testing.T, cases []T, test func(*testing.T, T)) {
	var running sync.WaitGroup
	for _, c := range cases {
		running.Go(func() { t.Run(c.String(), func(t *testing.T) { test(t, c) }) })
	}
	running.Wait()
}

func (b *backend) file(name string) string { return filepath.Join(b.folder, name) }

// configure fills in a file. The arguments are placeholders and values in turn.
func (b *backend) configure(t *testing.T, name string, values ...string) {
	template, err := os.ReadFile(filepath.Join("testdata", name))
	must(t, err)
	must(t, os.WriteFile(b.file(name), []byte(strings.NewReplacer(values...).Replace(string(template))), 0o600))
}

func (b *backend) launchNginx(t *testing.T, upstream string) *process.Process {
	listen := strings.ReplaceAll(b.nginx, "ADDRESS", b.address)
	b.configure(t, "nginx.conf", "LISTEN", listen, "UPSTREAM", upstream, "DIRECTIVES", b.directives)
	return b.launch(t, "/usr/sbin/nginx -e stderr -p . -c nginx.conf", b.address)
}

func (b *backend) launchApache(t *testing.T, mpm, upstream string) *process.Process {
	b.configure(t, "apache.conf", "KIND", mpm, "LISTEN", b.address, "UPSTREAM", upstream, "DIRECTIVES", b.directives)
	return b.launch(t, "/usr/sbin/apache2 -D FOREGROUND -d "+b.folder+" -f apache.conf", b.address)
}

// compile builds app.go as the program app.
func (b *backend) compile(t *testing.T) {
	build := exec.Command("go", "build", "-o", "app", "app.go")
	build.Dir = b.folder
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v: %s", err, output)
	}
}

func (b *backend) launch(t *testing.T, command, address string) *process.Process {
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	words := strings.Fields(strings.NewReplacer("ADDRESS", address, "HOST", host, "PORT", port).Replace(command))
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
	return program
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
