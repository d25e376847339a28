package keyfile_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/keyfile"
)

const root = "../.."

// secretPatterns capture literal secrets in the ways in which files of settings, scripts and guides have them.
var secretPatterns = []*regexp.Regexp{
	// an option, a variable, its default, or a header
	regexp.MustCompile(`(?i)(?:secrets?|password|(?:api|gossip|supabase|backend|token|signing)[_-]?keys?|sha256)["']?` +
		`(?::-|: +|=| = )[\["']*([\w+-][\w+/-]{7,}=*)(?:$|[\s\]"'},])`),
	regexp.MustCompile(`--(?:requirepass|api-key|gossip-keys|handler-secret) ["']?([\w+-][\w+/-]{7,}=*)`),
	regexp.MustCompile(`Bearer ([\w.-]{12,})`),
	regexp.MustCompile(`://[\w-]*:([\w+-]+)@`),
	regexp.MustCompile(`(whsec_[\w+/]{16,})`),
	regexp.MustCompile(`\b(skein_[\w-]*[A-Z][\w-]{20,})`),
	regexp.MustCompile(`(?:^|[\s\["'=])([A-Za-z0-9+/]{43}=)`), // openssl rand -base64 32
	regexp.MustCompile(`(-----BEGIN [A-Z ]*PRIVATE KEY-----)\s+[\w+/]{40}`),
}

var (
	keyFile = regexp.MustCompile(`\.(keys?|secrets?|pem)$`)
	// noSecret matches placeholders, such as PASSWORD, and the names of variables and of Kubernetes Secrets.
	noSecret = regexp.MustCompile(`^([A-Z_]+|whsec_[A-Z0-9]*|[a-z]+_(key|secret)|skein-[a-z]+)$`)
)

func secretsIn(name, text string) []string {
	if keyFile.MatchString(name) {
		return strings.Fields(text)
	}
	var found []string
	for _, pattern := range secretPatterns {
		for _, match := range pattern.FindAllStringSubmatch(text, -1) {
			found = append(found, match[1])
		}
	}
	return slices.DeleteFunc(found, noSecret.MatchString)
}

func TestEveryExampleSecretIsListed(t *testing.T) {
	files, known := os.DirFS(root), 0
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && name != "." && (entry.Name() == "node_modules" || entry.Name()[0] == '.') {
			return fs.SkipDir
		}
		if !entry.Type().IsRegular() || !usersCopy(name) {
			return nil
		}
		text, err := fs.ReadFile(files, name)
		for _, secret := range secretsIn(name, string(text)) {
			switch {
			case keyfile.HasExample(secret):
				known++
			case exec.CommandContext(t.Context(), "git", "-C", root, "check-ignore", "-q", name).Run() != nil:
				t.Errorf("%s has the secret %q: let the reader generate one, or add its hash to digests", name, secret)
			}
		}
		return err
	})
	if err != nil || known == 0 {
		t.Errorf("found %d known keys, want at least those of deploy/compose: %v", known, err)
	}
}

// usersCopy reports whether a file is a guide, an example or a part of a deployment.
func usersCopy(name string) bool {
	top, _, _ := strings.Cut(name, "/")
	if strings.HasSuffix(name, "_test.go") || slices.Contains([]string{".png", ".svg", ".gif"}, path.Ext(name)) {
		return false
	}
	return slices.Contains([]string{"deploy", "docs", "examples"}, top) || path.Ext(name) == ".md"
}

func TestNewSecretsAreFound(t *testing.T) {
	for _, c := range []struct{ name, text string }{
		{"secrets/new.key", "any-text-at-all"},
		{"a.yaml", "gossip_keys: [bmV3LWtleS1uZXcta2V5IQ==]"},
		{"a.yaml", "PGPASSWORD: ${DATABASE_PASSWORD:-change-me-please}"},
		{"a.yaml", `api_keys: [{name: a, sha256: "` + strings.Repeat("ab", 32) + `"}]`},
		{"a.md", "export SKEIN_HANDLER_SECRET=whsec_" + strings.Repeat("bmV3", 8)},
		{"a.md", "history_store: redis://:hunter2@redis:6379"},
		{"a.md", "curl -H 'Authorization: Bearer a-key-for-the-guide'"},
		{"a.md", "skein tail --api-key a-key-for-the-guide"},
		{"a.js", `const SECRET = "development-only";`},
	} {
		if found := secretsIn(c.name, c.text); len(found) == 0 || slices.ContainsFunc(found, keyfile.HasExample) {
			t.Errorf("%s: got %q, want a secret that is not listed", c.text, found)
		}
	}
}
