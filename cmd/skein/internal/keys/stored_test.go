package keys

import (
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/internal/tlsfiles/authority"
	"github.com/skein-mesh/skein/internal/token"
)

// stored has the files that 0.1.0 has written on 1 January 2000, when the clock of each bubble begins. So its
// certificates and tokens are valid in these tests, and nowhere else.
const stored = "testdata/test-keys-0.1.0/"

func readStored(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(stored + name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestStoredTokenKeysVerifyAndSign(t *testing.T) {
	for algorithm, verifying := range map[string]string{
		"HS256": ".key", "HS512": ".key",
		"RS256": ".key.pub", "PS256": ".key.pub", "ES256": ".key.pub", "EdDSA": ".key.pub",
	} {
		testkit.Bubble(t, func(t *testing.T) {
			signer, err := token.NewSigner(readStored(t, algorithm+".key"), algorithm)
			if err != nil {
				t.Fatalf("%s: %v", algorithm, err)
			}
			today, err := signer.Sign(map[string]any{"sub": "ada", "topics": []string{"room:*"}}, "")
			if err != nil {
				t.Fatalf("%s: %v", algorithm, err)
			}

			config := token.Default()
			if files := []string{stored + algorithm + verifying}; verifying == ".key" {
				config.Secrets = files
			} else {
				config.Keys = files
			}
			released := strings.TrimSpace(string(readStored(t, algorithm+".jwt")))
			for _, text := range []string{released, today} {
				g, err := token.Check(t.Context(), config, text)
				if err != nil || g.User != "ada" || !g.MayJoin("room:1") || g.MayJoin("lobby") {
					t.Errorf("%s: %s gives %+v, %v, want Ada in room:*", algorithm, text, g, err)
				}
			}
		})
	}
}

func TestStoredAPIKeyMatchesItsHash(t *testing.T) {
	var made struct {
		Key, Name, SHA256 string
		Scopes, Topics    []string
	}
	if err := json.Unmarshal(readStored(t, "api.json"), &made); err != nil {
		t.Fatal(err)
	}

	entry := apikey.Key{Name: made.Name, SHA256: made.SHA256, Scopes: made.Scopes, Topics: made.Topics}
	keys, err := apikey.Load(apikey.List{APIKeys: []apikey.Key{entry}})
	if err != nil {
		t.Fatal(err)
	}

	got, found := keys.Find(made.Key)
	if !found || got.Name != "only-for-tests" || !slices.Equal(got.Scopes, []string{"publish"}) {
		t.Errorf("got %+v, %t, want the key only-for-tests, which may publish", got, found)
	}
}

func TestStoredAuthorityKeepsItsCertificateAndIssuesAnother(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(stored)); err != nil {
		t.Fatal(err)
	}

	testkit.Bubble(t, func(t *testing.T) {
		order := certRequest{names: []string{"fleet", "another"}, hosts: []string{"fleet.test"}, dir: dir}
		made, err := order.fill(90*24*time.Hour, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []authority.Action{authority.Kept, authority.Kept, authority.Made} {
			if made[i].Did != want {
				t.Errorf("got %+v, want the result %q", made[i], want)
			}
		}

		released, today := loadTLS(t, stored+"fleet"), loadTLS(t, dir+"/another")
		shakeHands(t, released, today)
		shakeHands(t, today, released)
	})
}

// loadTLS loads a certificate with its key, and trusts the stored authority.
func loadTLS(t *testing.T, name string) *tlsfiles.Files {
	t.Helper()
	settings := tlsfiles.TLS{Cert: name + ".crt", Key: name + ".key", CA: stored + "ca.crt"}
	files, err := tlsfiles.Load(settings, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// shakeHands connects two members of a fleet, each of which checks the certificate of the other.
func shakeHands(t *testing.T, client, server *tlsfiles.Files) {
	t.Helper()
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()

	accepted := make(chan error, 1)
	go func() {
		_, _, err := server.ServerCredentials(true, nil).ServerHandshake(far)
		accepted <- err
	}()

	conn, _, err := client.ClientCredentials(nil).ClientHandshake(t.Context(), "fleet.test", near)
	if err != nil {
		t.Fatalf("client: %v", err)
	}
	go io.Copy(io.Discard, conn) // the pipe has no buffer for the server's last messages
	if err := <-accepted; err != nil {
		t.Fatalf("server: %v", err)
	}
}
