//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// A secret has two halves, so that a test also notices the output of a part.
const firstHalf, secondHalf = "Kq7Zm2Xw9Lp4Vt8Bn3Hd", "Rf6Jc5Ys1Gu0Ne7Aw2Tk"

// partOfSecret also matches a password in the header Authorization.
var partOfSecret = regexp.MustCompile(`(?i).{0,200}(Kq7Zm2|Vt8Bn3|Rf6Jc5|Ne7Aw2|Basic dXNlcj).{0,100}`)

// damagedSecrets are what shells, editors and generators of passwords produce.
func damagedSecrets() []string {
	all := []string{firstHalf + secondHalf, firstHalf + secondHalf + "\r\n"}
	for _, middle := range []string{"\n", " ", "\x01é\xff", "%zz", `"`, "/", "#", "@", "&", ": "} {
		all = append(all, firstHalf+middle+secondHalf)
	}
	return all
}

// secretUse is one way to give a secret to skein. In all fields, SECRET stands for the secret, PEER for
// a server that fails every request, and FILE for the name of the file.
type secretUse struct{ args, env, file string }

func secretUses() []secretUse {
	const (
		handler = "serve --connect handler --handler-calls 8 --insecure"
		oidc    = "serve --dashboard-url https://PEER --dashboard-oidc-issuer http://PEER --dashboard-oidc-client-id a " +
			"--dashboard-oidc-scopes a=admin"
	)
	return []secretUse{
		{args: handler + " --connect-handler http://PEER --handler-secret whsec_SECRET,SECRET"},
		{args: "serve --handler-secret-file SECRET"},
		{args: "serve --handler-secret-file FILE", file: "whsec_SECRET"},
		{args: handler + " --connect-handler http://PEER", env: "SKEIN_HANDLER_HEADERS=Authorization: Bearer SECRET"},
		{args: handler + " --connect-handler PEER --handler-headers X-Key:SECRET,SECRET"},
		{args: handler + " --connect-handler http://user:SECRET@PEER/skein"},
		{args: handler + " --connect-handler http://PEER/skein?code=SECRET"},
		{args: "serve --connect token --token-secrets SECRET"},
		{args: "serve --connect token --token-secrets FILE", file: "SECRET"},
		{args: "serve --connect token --token-secrets FILE", file: "JWT=SECRET"},
		{args: "serve --connect token --token-keys SECRET"},
		{args: "serve --connect token --token-keys FILE", file: "SECRET"},
		{args: "serve --connect token --token-keys FILE", file: `{"kty": "oct", "k": "SECRET"}`},
		{args: "serve --connect token --token-audience app --token-jwks http://user:SECRET@PEER/keys"},
		{args: "serve --connect token --token-audience app --token-jwks http://PEER/keys?apikey=SECRET"},
		{args: "serve --supabase --supabase-keys SECRET"},
		{args: "serve", env: "SKEIN_API_KEYS=SECRET"},
		{args: "serve", env: "SKEIN_API_KEYS=[{name: a, scopes: [admin], sha256: SECRET}]"},
		{args: "serve", env: "SKEIN_API_KEYS=[{name: a, scopes: [admin], file: SECRET}]"},
		{args: "serve", env: "SKEIN_API_KEYS=[{name: a, scopes: [admin], file: FILE}]", file: "SECRET"},
		{args: "serve --history-store redis://:SECRET@PEER/0"},
		{args: "serve --history-store redis://PEER/0?password=SECRET"},
		{args: "serve --history-store redis://PEER/0?password_file=FILE", file: "SECRET"},
		{args: "serve --site a --bridge redis://user:SECRET@PEER"},
		{args: "serve --database postgres://user:SECRET@PEER/app"},
		{args: "serve --database postgres://user@PEER/app?password=SECRET"},
		{args: "serve --database postgres://user@PEER/app?sslkey=SECRET&sslcert=FILE"},
		{args: "serve", env: "OTEL_EXPORTER_OTLP_HEADERS=authorization=SECRET"},
		{args: "serve", env: "OTEL_EXPORTER_OTLP_HEADERS=SECRET"},
		{args: "serve --otlp-endpoint http://PEER", env: "OTEL_EXPORTER_OTLP_HEADERS=key=%0ASECRET"},
		{args: "serve --otlp-endpoint http://PEER/fails", env: "OTEL_EXPORTER_OTLP_HEADERS=authorization=Bearer%20SECRET"},
		{args: "serve --otlp-endpoint http://user:SECRET@PEER/fails"},
		{args: "serve --public-tls-cert FILE --public-tls-key SECRET"},
		{args: "serve --tls-cert FILE --tls-key FILE --tls-ca FILE", file: "-----BEGIN PRIVATE KEY-----\nSECRET\n"},
		{args: oidc + " --dashboard-oidc-secret-file SECRET"},
		{args: "serve --config FILE", file: "handler_secret: SECRET"},
		{args: "serve --config FILE", file: "handler_secret: *SECRET"},
		{args: "serve --config FILE", file: "handler_secret: !!int SECRET"},
		{args: "serve --config FILE", file: "handler_secret: \"SECRET\nlisten: a"},
		{args: "serve --config FILE", file: "handler_headers:\nAuthorization Bearer SECRET: x"},
		{args: "serve --config FILE", file: "history_store: redis://:SECRET@PEER"},
		{args: "serve --config FILE", file: "{handler_secret:SECRET}"},
		{args: "serve --config FILE", file: "SECRET"},
		{args: "serve --handler-secrte=SECRET"},
		{args: "serve --handler-secret= SECRET"},
		{args: "serve --demo=redis://:SECRET@PEER"},
		{args: "config show router", env: "SKEIN_GOSSIP_KEYS=SECRET,SECRET"},
		{args: "config show router", env: "SKEIN_GOSSIP_KEY_FILE=SECRET"},
		{args: "config show router", env: "SKEIN_HISTORY_STORE=redis://:SECRET@PEER"},
		{args: "config show router", env: "SKEIN_EVENTS_HANDLER=http://PEER?token=SECRET"},
		{args: "members", env: "SKEIN_API_KEY=SECRET"},
		{args: "members --api-key= SECRET"},
		{args: "members -api-key=SECRET"},
		{args: "outbox --database postgres://PEER/app --api-key-file SECRET"},
		{args: "token explain --key FILE SECRET", file: strings.Repeat("key", 20)},
		{args: "token make --key SECRET"},
		{args: "verify --via socket --edge PEER --socket-params token=SECRET"},
		{args: "verify --via socket --edge PEER --join-params SECRET"},
		{args: "verify --via socket --edge PEER --token-file FILE", file: "SECRET"},
		{args: "verify --via socket --edge ws://PEER/socket?token=SECRET"},
		{args: "bench join --sockets 1 --edge PEER --path ?token=SECRET"},
		{args: "bench join --sockets 1 --edge ws://PEER/socket?token=SECRET"},
	}
}

func TestNoOutputContainsASecret(t *testing.T) {
	t.Parallel()
	skein := process.Built(t, "skein")

	// Most cases fail on purpose. If all failed for another reason, no secret would reach a running server.
	plain := secretUse{args: "serve"}.run(t, skein, "none")
	if !strings.Contains(plain, `"listen":`) {
		t.Fatalf("the server does not start even without a secret: %s", plain)
	}

	for _, use := range secretUses() {
		t.Run(use.args+" "+use.env+use.file, func(t *testing.T) {
			t.Parallel()
			for _, secret := range damagedSecrets() {
				if shown := partOfSecret.FindString(use.run(t, skein, secret)); shown != "" {
					t.Errorf("with the secret %q: %q", secret, shown)
				}
			}
		})
	}
}

// transcript collects the output and the spans of a process.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (w *transcript) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(p)
}

// run returns all that skein has written or traced. A server that starts gets a client before it stops.
func (u secretUse) run(t *testing.T, skein, secret string) string {
	t.Helper()
	var all transcript
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/traces" {
			_, _ = io.Copy(&all, r.Body)
			return
		}
		// Gateways quote the key that they reject.
		http.Error(w, "invalid key "+r.Header.Get("Authorization"), http.StatusForbidden)
	}))
	defer peer.Close()
	home, err := os.MkdirTemp("", "skein") //nolint:usetesting // t.TempDir would have the name of the test
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(home)
	file := filepath.Join(home, "file")
	fill := strings.NewReplacer("SECRET", secret, "PEER", peer.Listener.Addr().String(), "FILE", file).Replace
	if err := os.WriteFile(file, []byte(fill(u.file)), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, skein)
	for arg := range strings.FieldsSeq(u.args) {
		cmd.Args = append(cmd.Args, fill(arg))
	}
	cmd.Env = []string{"HOME=" + home, "SKEIN_TIMEOUT=200ms", fill("SKEIN_ROUTER=PEER"), fill("SKEIN_PRESENCE=PEER")}
	if cmd.Args[1] == "serve" {
		cmd.Env = serveVariables(peer.URL)
	}
	if u.env != "" {
		cmd.Env = append(cmd.Env, fill(u.env))
	}
	cmd.Stderr = &all
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(io.TeeReader(out, &all)); lines.Scan(); {
		var ready struct{ Listen string }
		if json.Unmarshal(lines.Bytes(), &ready) == nil && ready.Listen != "" {
			visitWithToken(t, ready.Listen, secret)
			_ = cmd.Process.Signal(syscall.SIGTERM) // Wait reports a failure
		}
	}
	_ = cmd.Wait() // most cases fail on purpose
	peer.Close()
	misspelled := strings.Contains(all.text.String(), "unknown flag") && !strings.Contains(u.args, "secrte")
	if ctx.Err() != nil || all.text.Len() == 0 || misspelled {
		t.Errorf("with the secret %q, skein has hung, was silent, or lacks a flag: %s", secret, &all.text)
	}
	return all.text.String()
}

func serveVariables(collector string) []string {
	env := []string{
		"SKEIN_OUTPUT=json", "SKEIN_LOG_LEVEL=debug", "SKEIN_REJECTION_DELAY=0s",
		"SKEIN_NAMESPACES=[{topics: '*', join: open, push: relay}]", "SKEIN_API_KEYS=[]",
		"SKEIN_TRACE_RATIO=1", "SKEIN_TRACE_CLIENTS=true", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=" + collector + "/v1/traces",
	}
	for _, port := range []string{"LISTEN", "GRPC", "HTTP", "PRESENCE_GRPC", "ADMIN", "DASHBOARD"} {
		env = append(env, "SKEIN_"+port+"=127.0.0.1:0")
	}
	return env
}

// visitWithToken connects with a token in the URL: once as it should be, and once without escapes.
func visitWithToken(t *testing.T, address, token string) {
	t.Helper()
	for _, text := range []string{url.QueryEscape(token), strings.Map(withinURL, token)} {
		for _, path := range []string{"/socket/longpoll", "/socket/websocket", "/other/websocket"} {
			target := "http://" + address + path + "?vsn=2.0.0&token=" + text
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, target, http.NoBody)
			if err != nil {
				t.Fatal(err)
			}
			resp, err := new(http.Client).Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
		}
	}
}

// withinURL drops the characters that package http refuses to send, or that would end the token.
func withinURL(r rune) rune {
	if r < ' ' || r == '#' || r == '&' {
		return -1
	}
	return r
}
