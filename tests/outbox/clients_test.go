//go:build e2e

package outbox

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// newEdge returns the address for clients.
func newEdge(t *testing.T, r *router, args ...string) string {
	listen := address()
	serve(t, "skein-edge", append([]string{"--listen", listen, "--agent", address(), "--routers", r.grpc, "--token-secrets", tokenKeys(t),
		"--connect", "open", "--namespaces", namespaces}, args...)...).ready()
	return listen
}

const tokenSecret = "0123456789abcdef0123456789abcdef0123456789"

func tokenKeys(t *testing.T) string {
	file := t.TempDir() + "/token.keys"
	must(t, os.WriteFile(file, []byte(tokenSecret), 0o600))
	return file
}

type client struct {
	*wsclient.Conn

	t *testing.T
}

func join(t *testing.T, edge, user, topic string) client {
	encode, mac := base64.RawURLEncoding.EncodeToString, hmac.New(sha256.New, []byte(tokenSecret))
	token := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, user, time.Now().Add(time.Hour).Unix()))
	mac.Write([]byte(token))
	token += "." + encode(mac.Sum(nil))
	conn, _, err := wsclient.Upgrade(t.Context(), edge, "/socket/websocket?vsn=2.0.0&token="+token, nil)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	must(t, conn.Text(fmt.Sprintf(`["1","1",%q,"phx_join",{}]`, topic)))
	c := client{conn, t}
	c.expect(`"status":"ok"`)
	return c
}

// expect checks that the next frames contain these texts.
func (c client) expect(texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		_, frame, err := c.Read()
		if got := fmt.Sprint(string(frame), err); !strings.Contains(got, text) {
			c.t.Fatalf("got %s, want %s", got, text)
		}
	}
}

func TestRowsCloseChannelsAndDisconnect(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	edge := newEdge(t, r)
	ada, bob := join(t, edge, "ada", "room:1"), join(t, edge, "bob", "room:1")
	d.reader(r.grpc)
	d.exec(`BEGIN;
		INSERT INTO skein_outbox (topic, event) VALUES ('room:1', 'before');
		INSERT INTO skein_outbox (action, topic, target_user, reason) VALUES ('close_channels', 'room:1', 'ada', 'removed');
		INSERT INTO skein_outbox (topic, event) VALUES ('room:1', 'after');
		INSERT INTO skein_outbox (action, topic, all_users, reason) VALUES ('close_channels', 'room:1', true, 'delivered');
		COMMIT`)
	ada.expect("before", "removed")
	bob.expect("before", "after", "delivered")
	d.exec(`INSERT INTO skein_outbox (action, target_user, reason) VALUES ('disconnect', 'ada', 'banned');
		INSERT INTO skein_outbox (action, target_connection_id) VALUES ('disconnect', 'gone/1/1')`)
	ada.expect("closed with code 1001")

	ada = join(t, edge, "ada", "room:1")
	d.exec(strings.ReplaceAll(manual(t, "(?s)## Close channels.*?```sql\n(.*?)```"), "skein.", "public."))
	ada.expect(`"removed",{"user": "ada"}`, "phx_close")
	bob.expect("closed with code 1001")
	d.awaitNone("true")
}

// lastRelease returns the folder with the programs of the last release.
func lastRelease(t *testing.T) string {
	folder, err := exec.Command(process.Root() + "/.ci/baselines").Output()
	must(t, err)
	return strings.TrimSpace(string(folder)) + "/bin"
}

func TestTraceLeadsFromTheTransactionToTheEdge(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	spans := map[string]*tracev1.Span{} // by their id
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		var data tracev1.TracesData
		if req.URL.Path != "/v1/traces" || proto.Unmarshal(body, &data) != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		for _, resource := range data.GetResourceSpans() {
			for _, scope := range resource.GetScopeSpans() {
				for _, span := range scope.GetSpans() {
					spans[hex.EncodeToString(span.GetSpanId())] = span
				}
			}
		}
	}))
	t.Cleanup(collector.Close)
	traced := []string{"--otlp-endpoint", collector.URL + "/v1/traces"}
	d, r := newDatabase(t), newRouter(t, traced...)
	c := join(t, newEdge(t, r, traced...), "ada", "room:1")
	parents := []string{"00000000000000a1", "00000000000000b2"}
	for _, parent := range parents { // these rows share a call
		d.exec(`INSERT INTO skein_outbox (topic, event, traceparent) VALUES ('room:1', 'traced', $1)`, "00-"+parent+parent+"-"+parent+"-01")
	}
	d.exec(`INSERT INTO skein_outbox (topic, event, traceparent) VALUES ('room:1', 'malformed', E'undefined\n')`)
	d.reader(r.grpc, traced...)
	c.expect("traced", "traced", "malformed")
	eventually(t, "each delivery descends from its transaction", func() bool {
		mu.Lock()
		defer mu.Unlock()
		var roots []string
		for _, span := range spans {
			if span.GetName() != "edge deliver" {
				continue
			}
			for spans[hex.EncodeToString(span.GetParentSpanId())] != nil {
				span = spans[hex.EncodeToString(span.GetParentSpanId())]
			}
			if span.GetName() == "outbox publish" {
				roots = append(roots, hex.EncodeToString(span.GetParentSpanId()))
			}
		}
		return slices.Contains(roots, parents[0]) && slices.Contains(roots, parents[1])
	})
}
