package keyfile_test

import (
	"flag"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/keyfile"
)

var passwords = flag.Int("passwords", 1000, "number of generated passwords for each alphabet")

func decide(name, text string) (result, message string) {
	if err := keyfile.CheckFile(name, []byte(text)); err != nil {
		return "rejected", err.Error()
	}
	if warning := keyfile.FileDoubt(name, []byte(text)); warning != "" {
		return "warned", warning
	}
	return "accepted", ""
}

func TestATextIsASecretOnlyIfItCanBeOne(t *testing.T) {
	table, err := os.ReadFile("testdata/texts.txt")
	if err != nil {
		t.Fatal(err)
	}
	columns := map[string]int{
		"secret.key": 0, "certs/secret.json": 0, "public-api.key": 0, "key.pem": 1,
		"secrets/jwks.json": 2, "shared-jwks.json": 2, "a.crt": 2,
	}
	for _, section := range strings.Split(string(table), "\n== ")[1:] {
		lines := strings.Split(strings.TrimSpace(section), "\n")
		for _, line := range lines[1:] {
			text := strings.ReplaceAll(line, `\n`, "\n")
			for name, column := range columns {
				want := strings.Fields(lines[0])[column]
				pasted := strings.ReplaceAll(text, " ", "\u00a0")
				for _, saved := range []string{pasted, "\ufeff" + text + "\r\n", "# ours\nSECRET='" + text + "'\n"} {
					if got, message := decide(name, saved); got != want || strings.Contains(message, text) {
						t.Errorf("%q in %s: got %s (%s), want %s without the text", saved, name, got, message, want)
						break
					}
				}
			}
		}
	}
}

func TestGeneratedPasswordsAreSecrets(t *testing.T) {
	const lower, upper, digits = "abcdefghijklmnopqrstuvwxyz", "ABCDEFGHIJKLMNOPQRSTUVWXYZ", "0123456789"
	const plain = lower + upper + digits
	random := rand.New(rand.NewPCG(1, 2))
	for _, alphabet := range []string{
		digits + "abcdef", upper + "234567", plain + "+/", plain + "-_", plain + "${}<>%()",
		lower + digits + "!@#$%^&*(-_=+)", plain + " !\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~",
	} {
		for range *passwords {
			password := make([]byte, 16+random.IntN(49))
			for i := range password {
				password[i] = alphabet[random.IntN(len(alphabet))]
			}
			if err := keyfile.CheckFile("key.pem", password); err != nil {
				t.Errorf("%q: %v", password, err)
			}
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
