package keyfile_test

import (
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/keyfile"
)

func TestOnlyAWholePlaceholderIsNoPassword(t *testing.T) {
	for text, want := range map[string]string{
		"${SKEIN_API_KEY}":                 "placeholder",
		"$${JWT_SECRET:?set it}":           "placeholder",
		"${{ secrets.API_KEY }}":           "placeholder",
		"$(openssl rand -hex 32)":          "placeholder",
		"{{ .Values.key | quote }}":        "placeholder",
		"$SKEIN_API_KEY_V2":                "placeholder",
		"<your password>":                  "placeholder",
		"whsec_${HANDLER_SECRET}":          "placeholder",
		"$ANSIBLE_VAULT;1.1;AES256\n31337": "encrypted",

		"$uper_secret_password":     "",
		"$(money) cannot buy bees":  "",
		"${x7Kq9fT2mW4zR8vB1nC6yH3": "",
		"<x7Kq9fT2mW4zR8vB1nC6yH3>": "",
		"$2b$12$x7Kq9fT2mW4zR8vB1n": "",
	} {
		err := keyfile.CheckSecret(text)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestEachReaderRejectsAPlaceholder(t *testing.T) {
	_, secret := keyfile.Secret(write(t, "${PASSWORD}\n"))
	_, one := keyfile.Lines(write(t, "${API_KEY}\n"))
	_, third := keyfile.Lines(write(t, "# keys\nx7Kq9fT2mW4zR8vB\n${API_KEY}\n"))
	_, certificate := keyfile.PEM(write(t, "{{ tls_key }}"))
	for i, err := range []error{secret, one, third, certificate} {
		if err == nil || !strings.Contains(err.Error(), "placeholder") {
			t.Errorf("reader %d: got %v, want an error about a placeholder", i, err)
		}
	}
}
