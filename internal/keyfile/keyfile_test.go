package keyfile_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/keyfile"
)

func write(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSecretInsteadOfAFileNameIsNotShown(t *testing.T) {
	for _, secret := range []string{
		"hunter2", "/hunter2/b+c=", "a/hunter2", "hunter2.x7", strings.Repeat("hunter2", 99), "-----BEGIN PRIVATE KEY-----\nhunter2\n", `{"k":"hunter2"}`,
	} {
		_, lines := keyfile.Lines(secret)
		_, read := keyfile.Secret(secret)
		_, certificate := keyfile.PEM(secret)
		shown := fmt.Sprint(keyfile.Name(secret), errors.Join(lines, read, certificate))
		if strings.Contains(shown, "hunter2") || strings.Count(shown, "the name of that file") != 3 {
			t.Error(shown)
		}
	}
	for _, missing := range []string{"secret.key", "certs/tls.crt", "./token", filepath.Join(t.TempDir(), "secrets", "oidc")} {
		if _, err := keyfile.Read(missing); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), missing) {
			t.Errorf("%s: %v", missing, err)
		}
	}
}

func TestMisplaced(t *testing.T) {
	for text, shown := range map[string]bool{
		"sha265": true, "room:12345": true, "max_fragmented_mesage_size": true, "SKEIN_HANDLER_SECRET": true,
		"/etc/skein/prod-eu1.yaml": true, "Production-Europe1.yml": true, "/srv/skein/releases/v2": true,
		"/x7Kq9fT2mW4zR8/vB1nC6yH3jL5": false, "correctHorseBatteryStaple": false, "0123456789abcdef a.yaml": false,
		"0123456789abcdef": false, "Bearer skein_AbCdEfGhIjKlMnOp": false,
	} {
		if got := keyfile.Misplaced(text); (got == text) != shown {
			t.Errorf("%s: got %s, want it shown: %t", text, got, shown)
		}
	}
}

func TestSecret(t *testing.T) {
	for text, want := range map[string]string{
		"abc\r\n": "abc", "# a\rabc\r": "abc", "\ufeffabc": "abc", "\xff\xfea\x00b\x00c\x00": "abc", `"abc"`: "abc", "# login\nCLIENT_SECRET='abc' # new\n": "abc",
		"client_secret: abc": "abc", "#abc": "#abc", "AB=c": "AB=c", "AKEY==": "AKEY==", `a"b\nc"`: `a"b\nc"`, " \n": "", "a\nb": "",
	} {
		if got, err := keyfile.Secret(write(t, text)); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

func TestCertificateAndKeyInEveryForm(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	certificate, _ := x509.CreateCertificate(nil, &x509.Certificate{SerialNumber: big.NewInt(1)}, &x509.Certificate{}, public, private)
	key, _ := x509.MarshalPKCS8PrivateKey(private)
	for name, save := range map[string]func(*pem.Block) string{
		"DER":           func(b *pem.Block) string { return string(b.Bytes) },
		"base64":        func(b *pem.Block) string { return base64.StdEncoding.EncodeToString(b.Bytes) },
		"BOM":           func(b *pem.Block) string { return "\ufeff" + string(pem.EncodeToMemory(b)) },
		"variable":      func(b *pem.Block) string { return fmt.Sprintf("TLS=%q", pem.EncodeToMemory(b)) },
		"base64 of PEM": func(b *pem.Block) string { return base64.StdEncoding.EncodeToString(pem.EncodeToMemory(b)) },
	} {
		first, _ := keyfile.PEM(write(t, save(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})))
		second, _ := keyfile.PEM(write(t, save(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
		if pair, err := tls.X509KeyPair(first, second); err != nil || !bytes.Equal(pair.Certificate[0], certificate) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
