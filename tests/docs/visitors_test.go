//go:build e2e

package docs

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// application has the keys and the handlers of an app in which ada is the only member of all topics.
type application struct {
	key     ed25519.PrivateKey
	keyFile string
	url     string // of its handlers, and with /keys of its JWKS
}

func newApplication(t *testing.T) *application {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	const form = `{"keys": [{"kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "kid": "1", "x": %q}]}`
	keys := fmt.Appendf(nil, form, base64.RawURLEncoding.EncodeToString(public))

	a := &application{key: private, keyFile: filepath.Join(t.TempDir(), "keys.json")}
	if err := os.WriteFile(a.keyFile, keys, 0o600); err != nil {
		t.Fatal(err)
	}

	routes := http.NewServeMux()
	routes.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(keys) })
	routes.HandleFunc("/", decide)
	server := httptest.NewServer(routes)
	t.Cleanup(server.Close)
	a.url = server.URL
	return a
}

// decide admits sockets with a session, and ada's joins. It rejects all pushes, so one that succeeds has bypassed it.
func decide(w http.ResponseWriter, r *http.Request) {
	var call struct {
		Params struct{ Session string }
		Caller struct{ User string }
	}
	_ = json.NewDecoder(r.Body).Decode(&call) // a call without these fields is rejected

	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.URL.Path == "/connect" && call.Params.Session != "":
		_, _ = w.Write([]byte(call.Params.Session))
	case r.URL.Path == "/join" && call.Caller.User == "ada", r.URL.Path == "/leave":
		_, _ = w.Write([]byte("{}"))
	default:
		w.WriteHeader(http.StatusForbidden)
	}
}

// visitors returns the URL parameters of each kind of client. claims names those that the namespaces are bound to.
func (a *application) visitors(t *testing.T, claims []string) map[string]url.Values {
	t.Helper()
	member := jwt.MapClaims{}
	for _, claim := range claims {
		outer, inner, nested := strings.Cut(claim, ".")
		member[outer] = "ada"
		if nested {
			member[outer] = map[string]string{inner: "ada"}
		}
	}

	token := func(user string, own ...jwt.MapClaims) []string {
		all := jwt.MapClaims{"sub": user, "aud": "app", "iss": "login", "exp": time.Now().Add(time.Hour).Unix()}
		for _, more := range own {
			maps.Copy(all, more)
		}
		unsigned := jwt.NewWithClaims(jwt.SigningMethodEdDSA, all)
		unsigned.Header["kid"] = "1"
		signed, err := unsigned.SignedString(a.key)
		if err != nil {
			t.Fatal(err)
		}
		return []string{signed}
	}
	session := func(user string, own jwt.MapClaims) []string {
		text, err := json.Marshal(map[string]any{"user": user, "claims": own})
		if err != nil {
			t.Fatal(err)
		}
		return []string{string(text)}
	}

	elsewhere := jwt.MapClaims{"topics": []string{"elsewhere"}}
	everywhere := jwt.MapClaims{"topics": []string{"*"}}
	return map[string]url.Values{
		"a guest":                   {},
		"a guest with a public key": {"apikey": {"public"}},
		"another user":              {"token": token("bob"), "session": session("bob", jwt.MapClaims{})},
		"a user of other topics":    {"token": token("bob", elsewhere), "session": session("bob", elsewhere)},
		"a member":                  {"token": token("ada", member), "session": session("ada", member)},
		"a member with all topics":  {"token": token("ada", member, everywhere)},
		"a user of another app":     {"token": token("ada", member, jwt.MapClaims{"aud": "other"})},
		"a user of another issuer":  {"token": token("ada", member, jwt.MapClaims{"iss": "other"})},
	}
}

// socketRights returns what a client can do through a mount, such as "reads room:ada".
func socketRights(t *testing.T, address, mount string, params url.Values, topics []string) (rights []string) {
	t.Helper()
	path := mount + "/websocket?vsn=2.0.0&" + params.Encode()
	socket, _, err := wsclient.Upgrade(t.Context(), address, path, nil)
	if err != nil {
		t.Fatal(err)
	}
	if socket == nil {
		return nil
	}
	defer socket.Close()

	// The two payloads suit Phoenix and Supabase alike.
	const join = `{"user_id": "ada", "config": {"broadcast": {"ack": true}}}`
	const push = `{"type": "broadcast", "event": "forged", "payload": {}}`
	for _, topic := range topics {
		if !succeeds(t, socket, topic, "phx_join", join) {
			continue
		}

		rights = append(rights, "reads "+topic)
		if succeeds(t, socket, topic, "broadcast", push) {
			rights = append(rights, "writes "+topic)
		}
	}
	return rights
}

// succeeds sends a message, and reports whether its reply is ok.
func succeeds(t *testing.T, socket *wsclient.Conn, topic, event, payload string) bool {
	t.Helper()
	ref := topic + " " + event
	if err := socket.SetDeadline(time.Now().Add(process.Patience)); err != nil {
		t.Fatal(err)
	}
	if err := socket.Text(fmt.Sprintf(`[%q, %q, %[1]q, %[3]q, %s]`, topic, ref, event, payload)); err != nil {
		t.Fatal(err)
	}

	for {
		_, data, err := socket.Read()
		if err != nil {
			t.Fatalf("no reply to %s: %v", ref, err)
		}

		var gotRef, gotEvent string
		var reply struct{ Status string }
		frame := []any{new(any), &gotRef, new(any), &gotEvent, &reply}
		if json.Unmarshal(data, &frame) == nil && gotRef == ref && gotEvent == "phx_reply" {
			return reply.Status == "ok"
		}
	}
}

func publishesWithoutAKey(t *testing.T, address string) bool {
	t.Helper()
	body := strings.NewReader(`{"topic": "unlisted", "event": "forged", "payload": {}}`)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/v1/publish", body)
	if err != nil {
		t.Fatal(err)
	}
	response, err := new(http.Client).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}
