package token

import (
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/grant"
)

const (
	oldSecret = "Zk3-w9Qx_c1VtB7uLr0aHn5YpE2sJd8mGo4iTf6XyCA"
	newSecret = "q8Rb2Nv-Wm5Kc0Ze7Ty_Lh3Ud9Ps1Ax6Jg4Fo8IiMwE"
	hexSecret = "9f2c41d07be8a3565c0e1f7d24ab98e3706d5b1ac4f28e9d03b7a6c1e5f4d820"

	djangoSecret = "n3$k(7!x_q@w^e&r*t-y=u+i#o0p%a9s8d7f6g5h4j3k2l1z)c"
)

// longSecret is what openssl rand -base64 64 prints.
const longSecret = "mJ4vQ1xZ8cT0bN7kLw2Ry5Hs9Ud3Pf6Ga+Ei/Oo1Xq4Vz7Bn0Mt2Kc5Wj8Yl3Dr6\nSg9Fh1Au4Ie7Op0Cx2Zv5Q=="

func signedWith(secret string) string {
	signed, _ := jwt.New(jwt.SigningMethodHS256).SignedString([]byte(secret))
	return signed
}

func accepts(keys []*key, secret string) bool {
	v, _ := newRules(Default()).check(signedWith(secret), newKeySet(keys, false), atOnce)
	return v.outcome == accepted
}

// textSavings are the names of the savings that keep the lines of a file.
var textSavings = []string{"plain", "CRLF", "BOM", "UTF-16LE", "UTF-16BE", "pasted"}

func TestEachLineIsASecret(t *testing.T) {
	for name, form := range map[string]string{
		"lines":            "A\nB",
		"blank lines":      "\n\nA\n \n\t\nB\n\n",
		"indented":         "  A \n\tB\t",
		"CR":               "A\rB",
		"comments":         "# until March\nA\n// since February\n; by ada\nB\n#" + hexSecret,
		"comments at ends": "A # until March\nB\t#new",
		"two files":        "\ufeffA\r\n\ufeffB\r\n",
	} {
		text := strings.NewReplacer("A", oldSecret, "B", newSecret).Replace(form)
		for _, how := range textSavings {
			c, err := readSecrets([]byte(savings[how](text)))
			if want := []string{oldSecret, newSecret}; !slices.Equal(c.secrets, want) {
				t.Fatalf("%s, %s: got %q, %v, want %q", name, how, c.secrets, err, want)
			}
			if !accepts(c.keys, oldSecret) || !accepts(c.keys, newSecret) || accepts(c.keys, "#"+hexSecret) {
				t.Errorf("%s, %s: want that exactly the two secrets verify", name, how)
			}
			if string(c.keys[0].secret()) != oldSecret {
				t.Errorf("%s, %s: the first secret does not sign", name, how)
			}
		}
	}
}

func TestASecretWorksAsItIs(t *testing.T) {
	for _, secret := range []string{
		djangoSecret, "django-insecure-" + djangoSecret, "#" + djangoSecret, "ab_3=" + djangoSecret, "$" + djangoSecret,
		strings.Repeat("x", 32), hexSecret, strings.ToUpper(hexSecret), "[" + hexSecret + "]", "MIIB" + hexSecret,
		"Q7ZM2XW9LP4VT8BN3HDRF6JC5YS1GU0NE7AW2TK4E5A=", "Q7ZM2XW5LP4VT3BN3HDRF6JC5YS2GU6NE7AW2TK4E5AAQ7ZM2XWA====",
		"a7KeyXw9Lp4Vt8Bn3HdRf6Jc5Ys1Gu0Ne7Aw2Tk4e5A=", "secret #1 is a passphrase with a number sign",
		"a passphrase of more than 32 bytes #1", "der Schlüssel, den niemand außer uns kennt",
	} {
		for _, how := range textSavings {
			if c, err := readSecrets([]byte(savings[how](secret))); !accepts(c.keys, secret) {
				t.Errorf("%q, %s: does not verify: %v", secret, how, err)
			}
		}
	}
}

func TestGeneratedSecretsOpen(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for i := range 1000 {
		data := make([]byte, 32+i%33)
		random.Read(data)
		for _, encode := range []func([]byte) string{
			base64.RawURLEncoding.EncodeToString, base64.URLEncoding.EncodeToString, base64.StdEncoding.EncodeToString,
			base32.StdEncoding.EncodeToString, hex.EncodeToString,
		} {
			if c, err := readSecrets([]byte(encode(data) + "\n")); !slices.Equal(c.secrets, []string{encode(data)}) {
				t.Errorf("%s: got %q, %v", encode(data), c.secrets, err)
			}
		}
	}
}

func TestBackendsMaySignWithTheBytesOfBase64(t *testing.T) {
	wrapped := b64(hexSecret[:48]) + "\n" + b64(oldSecret+"12345") // as from openssl rand -base64 96
	for _, c := range []struct{ file, secret string }{
		{b64(oldSecret), oldSecret},
		{"base64:" + b64(oldSecret), oldSecret},
		{wrapped + "\n", wrapped},
		{wrapped + "\n", hexSecret[:48] + oldSecret + "12345"},
	} {
		if read, err := readSecrets([]byte(c.file)); !accepts(read.keys, c.secret) {
			t.Errorf("%q: %q does not verify: %v", c.file, c.secret, err)
		}
	}
}

func TestARefusedLineNamesItsCauseAndNotItsText(t *testing.T) {
	for text, cause := range map[string]string{
		oldSecret[:31]:                             "has 31 bytes",
		"${" + oldSecret + "}":                     "begins like a placeholder",
		"${SHORT}":                                 "begins like a placeholder",
		"{{ " + oldSecret + " }}":                  "begins like a placeholder",
		"$(echo " + oldSecret + ")":                "begins like a placeholder",
		"<html>" + oldSecret:                       "begins with <",
		`{"error": "` + oldSecret + `"}`:           "begins with {",
		"-----BEGIN PUBLIC KEY-----\n" + oldSecret: "begins a PEM block",
		`"` + oldSecret + `"`:                      "begins with a quote",
		"'" + oldSecret + "'":                      "begins with a quote",
		"“" + oldSecret + "”":                      "begins with a quote",
		"JWT=" + oldSecret:                         "begins with NAME=",
		"export JWT_SECRET=" + oldSecret:           "begins with NAME=",
		"SECRET_KEY = '" + oldSecret + "'":         "begins with NAME=",
		"jwt_secret=" + oldSecret:                  "begins with NAME=",
		"REALTIME_PRODUCTION_SIGNING_SECRET=":      "begins with NAME=",
	} {
		for _, how := range textSavings {
			_, err := readSecrets([]byte(savings[how]("# ours\n" + newSecret + "\n" + text)))
			got := fmt.Sprint(err)
			if !strings.Contains(got, "line 3 "+cause) || !strings.Contains(got, `"oct"`) {
				t.Errorf("%q, %s: got %s, want %q and the JWK", text, how, got, cause)
			}
			if strings.Contains(got, oldSecret[:8]) || strings.Contains(got, newSecret[:8]) {
				t.Errorf("the error shows a secret: %s", got)
			}
		}
	}
}

func TestFilesWithoutSecrets(t *testing.T) {
	public := pairs()["ES256"]
	set := string(jwks(t, map[string]pair{"1": public}))
	for text, cause := range map[string]string{
		"\ufeff \r\n":                             "is empty",
		"# The secrets of the production system":  "has only comments",
		"#" + djangoSecret + "\n" + newSecret:     "line 1 begins with #, but could be a secret",
		"#" + oldSecret:                           "has only comments",
		longSecret:                                "line 2 has 24 bytes",
		"\x00\xfe" + oldSecret:                    "is not text",
		strings.Repeat(oldSecret+"\n", maxKeys+1): "more than 64 secrets",
		string(public.public):                     "list the file in token_keys",
		b64(derOf(public)):                        "list the file in token_keys",
		set[len(`{"keys":`) : len(set)-1]:         "list the file in token_keys",
	} {
		if _, err := readSecrets([]byte(text)); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%.60q: got %v, want %q", text, err, cause)
		}
	}
}

func TestAFileInBothOptionsHasSecrets(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		public, path := pairs()["ES256"], write(t, []byte(oldSecret))
		v := start(t, config(func(c *Config) {
			c.Keys = []string{path, write(t, public.public)}
			c.Secrets = []string{path}
		}), nil)
		expect(t, verify(v, signedWith(oldSecret)), nil)
		expect(t, verify(v, public.sign(t, "", nil)), nil)
	})
}

func TestAFileOfPublicKeysNeverBecomesASecret(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		public := pairs()["ES256"]
		cfg := config(func(c *Config) { c.Keys = []string{write(t, public.public)} })
		v := start(t, cfg, nil)
		synctest.Wait()
		if err := os.WriteFile(cfg.Keys[0], []byte(newSecret), 0o600); err != nil {
			t.Fatal(err)
		}

		v.ReadFiles(t.Context())
		if _, err := v.Prepare(t.Context(), cfg); !errors.Is(err, errNoMaterial) || len(v.FileProblems()) != 1 {
			t.Errorf("got %v and %+v, want an error and one problem", err, v.FileProblems())
		}
		expect(t, verify(v, public.sign(t, "", nil)), nil)
		expect(t, verify(v, signedWith(newSecret)), grant.ErrInvalid)
	})
}

func TestChangesOfAFileOfSecrets(t *testing.T) {
	public := string(pairs()["ES256"].public)
	for name, c := range map[string]struct {
		before, after  string
		works, refused []string
		problem        string
	}{
		"appended":         {oldSecret + "\n", oldSecret + "\n" + newSecret + "\n", []string{oldSecret, newSecret}, nil, ""},
		"first removed":    {oldSecret + "\n" + newSecret + "\n", newSecret + "\n", []string{newSecret}, []string{oldSecret}, ""},
		"last removed":     {oldSecret + "\n" + newSecret, oldSecret, []string{oldSecret}, []string{newSecret}, ""},
		"commented out":    {oldSecret + "\n", "#" + oldSecret + "\n" + newSecret, []string{newSecret}, []string{oldSecret}, ""},
		"same size":        {oldSecret, newSecret, []string{newSecret}, []string{oldSecret}, ""},
		"extended":         {oldSecret, oldSecret + "-2", []string{oldSecret}, []string{oldSecret + "-2"}, "text of a previous key"},
		"no final newline": {oldSecret, oldSecret + newSecret + "\n", []string{oldSecret}, []string{newSecret}, "put a line break"},
		"PEM appended":     {oldSecret + "\n", oldSecret + "\n" + public, []string{oldSecret}, nil, "token_keys"},
		"placeholder":      {oldSecret, "${" + newSecret + "}", []string{oldSecret}, []string{"${" + newSecret + "}"}, "placeholder"},
		"empty":            {oldSecret, "", []string{oldSecret}, nil, "is empty"},
		"cut off":          {oldSecret + "\n", oldSecret[:36], []string{oldSecret}, []string{oldSecret[:36]}, "only the beginning"},
		"half appended":    {oldSecret + "\n", oldSecret + "\n" + newSecret[:9], []string{oldSecret}, nil, "line 2 has 9 bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				path := write(t, []byte(c.before))
				v := start(t, config(func(c *Config) { c.Secrets = []string{path} }), nil)
				synctest.Wait()
				change := func(text string) []FileProblem {
					if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
						t.Fatal(err)
					}
					time.Sleep(2 * time.Second) // virtual time
					return v.FileProblems()
				}
				problems := change(c.after)
				for _, secret := range c.works {
					expect(t, verify(v, signedWith(secret)), nil)
				}
				for _, secret := range c.refused {
					expect(t, verify(v, signedWith(secret)), grant.ErrInvalid)
				}
				if (len(problems) == 0) != (c.problem == "") || c.problem != "" && (!problems[0].Rejected || !strings.Contains(problems[0].Text, c.problem)) {
					t.Errorf("problems %+v, want %q", problems, c.problem)
				}
				if problems := change(hexSecret + "\n"); len(problems) > 0 {
					t.Errorf("after the repair: %+v", problems)
				}
				expect(t, verify(v, signedWith(hexSecret)), nil)
			})
		})
	}
}
