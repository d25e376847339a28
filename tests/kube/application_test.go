//go:build e2e

package kube

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/skein-mesh/skein/tests/namespaces"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// outside gives a server of the test the name of a Service.
const outside = `{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4,
  metadata: {name: %s, labels: {kubernetes.io/service-name: %[1]s}},
  endpoints: [{addresses: [` + namespaces.Gateway + `], conditions: {ready: true}}]}`

// application is the backend of deploy/helm/application.yaml.
type application struct {
	*fleet
	requests process.Output // one line for each request with a valid signature
}

// startApplication creates the Secrets of the documentation, and starts Redis and a handler.
func (f *fleet) startApplication(t *testing.T) *application {
	t.Helper()
	a := &application{fleet: f}
	f.follow(t, "skein keys token")
	for _, name := range []string{"app", "redis"} {
		f.tool(t, "kubectl", "default", "create", "-f", f.write(t, name+".yaml", fmt.Appendf(nil, "---\n"+outside, name)))
	}
	process.New(t, "redis", "redis-server", "", "--bind", namespaces.Gateway, "--requirepass", "PASSWORD", "--save", "").In(f.dir).Launch(t)
	signature, err := webhooks.NewWebhook(a.secret(t, "handler-secret"))
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", namespaces.Gateway+":8000")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || signature.Verify(body, r.Header) != nil {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprintf(&a.requests, "%s %q\n", r.URL.Path, body)
		w.WriteHeader(http.StatusNoContent)
	})}
	go server.Serve(listener)
	t.Cleanup(func() { _ = server.Close() })
	return a
}

func (a *application) secret(t *testing.T, key string) string {
	t.Helper()
	return a.kubectl(t, "get", "secret/skein-backend", "-o", fmt.Sprintf("go-template={{index .data %q | base64decode}}", key))
}

func (a *application) token(t *testing.T, user string) string {
	t.Helper()
	return strings.TrimSpace(a.run(t, "skein", "token", "make", "--sub", user, "--ttl", "1h", "--key", "token.key"))
}

// check uses every part of the application with a new user.
func (a *application) check(t *testing.T, user string) {
	t.Helper()
	address, topic := a.addresses("skein-haproxy", "8080"), "room:"+user
	if _, response, err := wsclient.Upgrade(t.Context(), address, wsclient.Path, nil); response.Status != http.StatusForbidden {
		t.Errorf("without a token: %d, %v", response.Status, err)
	}
	conn, response, err := wsclient.Upgrade(t.Context(), address, wsclient.Path+"&token="+a.token(t, user), http.Header{"Origin": {"https://b.example"}})
	if conn == nil {
		t.Fatalf("with a token: %d, %v", response.Status, err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	expect := func(text string) {
		if _, data, err := conn.Read(); !strings.Contains(string(data), text) {
			t.Fatalf("received %s, %v; want %s", data, err, text)
		}
	}
	if err := conn.Text(fmt.Sprintf(`["1","1",%q,"phx_join",{}]`, topic)); err != nil {
		t.Fatal(err)
	}
	expect(`"status":"ok"`)
	const api = "skein-router.skein.svc:5002"
	a.run(t, "curl", "-fsS", "--noproxy", "*", "--resolve", api+":"+a.of("skein-router")[0].address, "--cacert", "certs/ca.crt",
		"--oauth2-bearer", a.secret(t, "api-key"), "https://"+api+"/v1/publish", "-d", fmt.Sprintf(`{"topic": %q, "event": "news"}`, topic))
	expect(`"news"`)
	if keys := a.run(t, "redis-cli", "-h", namespaces.Gateway, "-a", "PASSWORD", "keys", "*"); !strings.Contains(keys, topic) {
		t.Errorf("Redis has no history of %s: %s", topic, keys)
	}
	for _, path := range []string{"/skein/join", "/skein/events"} {
		request := regexp.MustCompile(path + " .*" + topic)
		process.Eventually(t, time.Minute, "the handler has received "+path, func() bool { return request.MatchString(a.requests.String()) })
	}
}
