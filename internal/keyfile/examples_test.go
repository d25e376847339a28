package keyfile_test

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/skein-mesh/skein/internal/keyfile"
)

const tokenKey = "skein-example-key-not-secret-tokens-000001"

// The keys stand here as text, so that the test still knows them when their files are gone.
func TestKeysOfEarlierReleasesAreKnown(t *testing.T) {
	for _, key := range []string{
		tokenKey, "skein-example-key-not-secret-backend-0001", "skein-example-password-not-secret",
		"c2tlaW4tZXhhbXBsZS1rZXktbm90LXNlY3JldC0wMDE=", "8f14e45fceea", "sb_publishable_example",
		"2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae",
		"8a65c483703778e5c45b8958daa7efd37ecbdd1f991b8ffe474a2f0dc355efda",
		"1e0e7d9c89709ca1d58416774c733a0f200a9d8df7ea57e215b27388a480d83c",
	} {
		if !keyfile.HasExample(key) {
			t.Errorf("%s is not recognized", key)
		}
	}
}

func TestFormsOfAKeyFile(t *testing.T) {
	own := rand.Text() + rand.Text()
	encoded := base64.StdEncoding.EncodeToString([]byte(tokenKey))
	utf16 := []byte{0xff, 0xfe}
	for _, c := range []byte(tokenKey + "\r\n") {
		utf16 = append(utf16, c, 0)
	}
	for text, want := range map[string]bool{
		tokenKey:                        true,
		"\ufeff" + tokenKey + "\r\n":    true,
		string(utf16):                   true,
		own + "\n" + tokenKey + "\n":    true,
		tokenKey + " # old\n":           true,
		`SECRET="` + tokenKey + `"`:     true,
		encoded:                         true,
		"base64:" + encoded:             true,
		"whsec_" + encoded:              true,
		`{"k": "` + encoded + `"}`:      true,
		own:                             false,
		"foo":                           false,
		"":                              false,
		"# " + tokenKey + "\n" + own:    false,
		own + " # replaces " + tokenKey: false,
		tokenKey + own:                  false,

		base64.StdEncoding.EncodeToString([]byte(tokenKey + "\n")): true,
		fmt.Sprintf("%X", sha256.Sum256([]byte(tokenKey))):         true,
	} {
		if got := keyfile.FileHasExample([]byte(text)); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}

func TestExamplesOfOtherProductsAreKnown(t *testing.T) {
	for _, text := range []string{
		"JWT_SECRET=your-super-secret-jwt-token-with-at-least-32-characters-long",
		"super-secret-jwt-token-with-at-least-32-characters-long", "a-string-secret-at-least-256-bits-long",
		"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=",
	} {
		if !keyfile.FileHasExample([]byte(text)) {
			t.Errorf("%s is not recognized", text)
		}
	}
}
