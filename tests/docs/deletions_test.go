//go:build e2e

package docs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/skein-mesh/skein/tests/process"
)

var (
	deletionSeed = flag.Uint64("seed", 1, "seed with which TestDeletionsOpenNothing chooses its deletions")
	deletions    = flag.Int("deletions", 6, "deletions in each configuration; 0 tries all")
	checkout     = flag.String("checkout", "", "folder with the configurations, if SKEIN_BIN has another release")
)

// exceptions are the deletions that open something and that no start can notice, because the remaining file is one
// that another application could mean. docs/rules.md lists them for users.
var exceptions = []struct {
	deleted, gained string // regular expressions
	reason          string
}{
	{`^client_events:`, ` writes `, "the file states a relay, and only its owner knows which events to allow"},
	{`^- \{name: app`, `without a key`, "the file now says api_keys: [], which states that the API is open"},
	{`^token_issuer:`, `another issuer`, "only the owner knows that several issuers share the keys"},
	{`^token_audience:`, `another app`, "only the owner knows that other applications share the key files"},
	{`^push_only_clients:`, `.`, "the file states join: token, and only its owner knows that some tokens must not read"},
	{`^supabase_keys:`, `at /realtime/v1`, "the file states who may join, and these keys are public"},
}

// TestDeletionsOpenNothing deletes one line or one rule of each documented configuration. Either Skein refuses to
// start, or nobody can read or write more than before.
func TestDeletionsOpenNothing(t *testing.T) {
	t.Parallel()
	app := newApplication(t)
	all := documentedConfigurations(t, cmp.Or(*checkout, process.Root()))
	if len(all) < 30 {
		t.Fatalf("found only %d configurations", len(all))
	}

	for i, c := range all {
		t.Run(c.source, func(t *testing.T) {
			t.Parallel()
			trial := newTrial(t, app, c.options)
			whole := encoded(t, c.options)
			before, refusal := trial.rights(t, whole)
			if refusal != "" {
				t.Fatalf("the whole configuration does not start: %s\n%s", refusal, whole)
			}

			if len(before) == 0 && strings.Contains(whole, "topics") {
				t.Fatalf("not even a member can read, so the visitors do not fit this configuration:\n%s", whole)
			}

			chosen := deletionsOf(t, c.options)
			random := rand.New(rand.NewPCG(*deletionSeed, uint64(i)))
			random.Shuffle(len(chosen), func(a, b int) { chosen[a], chosen[b] = chosen[b], chosen[a] })
			if *deletions > 0 {
				chosen = chosen[:min(*deletions, len(chosen))]
			}
			for _, d := range chosen {
				trial.judge(t, d, before)
			}
		})
	}
}

// trial runs one configuration, and the files that lack a part of it.
type trial struct {
	app            *application
	topics, mounts []string
	claims         []string
	listsTopics    bool
	completion     []string // variables with what the configuration leaves to other pages or files
}

var placeholder = regexp.MustCompile(`\{([^{}]+)\}|\*`)

// useKeyPair replaces token_secrets with token_keys. The application signs with a key pair, because a JWKS cannot
// have a secret.
func useKeyPair(options *yaml.Node) {
	for i := 0; i < len(options.Content); i += 2 {
		switch {
		case options.Content[i].Value != "token_secrets":
		case valueOf(options, "token_keys") == nil:
			options.Content[i].Value = "token_keys"
		default:
			options.Content = slices.Delete(options.Content, i, i+2)
		}
	}
}

// newTrial points the addresses, keys and names in options at the application.
func newTrial(t *testing.T, app *application, options *yaml.Node) *trial {
	t.Helper()
	apiKeys := "- {name: app, sha256: " + strings.Repeat("ab", 32) + ", scopes: [publish]}"
	own := map[string]string{
		"handler": app.url, "connect_handler": app.url, "token_jwks": app.url + "/keys", "token_keys": app.keyFile,
		"token_issuer": "login", "token_audience": "app", "supabase_keys": "public", "api_keys": apiKeys,
		"check_origin": "https://app.example",
	}

	useKeyPair(options)

	r := &trial{app: app, topics: []string{"unlisted", "realtime:unlisted"}, mounts: []string{"/socket"}}
	eachNode(options, func(mapping *yaml.Node) {
		for key, text := range own {
			value := valueOf(mapping, key)
			saysOpen := value != nil && (value.Value == "*" || value.Kind == yaml.SequenceNode && len(value.Content) == 0)
			if value != nil && !saysOpen {
				*value = *parsed(t, text)
			}
		}
		r.addTargets(mapping)
	})

	has := func(key string) bool { return valueOf(options, key) != nil }
	r.completion = []string{"SKEIN_HANDLER_CALLS=8"} // it does not decide about access
	r.listsTopics = has("namespaces")
	if !r.listsTopics {
		r.topics = append(r.topics, "staff")
		r.completion = append(r.completion, "SKEIN_NAMESPACES=[{topics: staff, join: open, push: deny}]")
	}
	if !has("api_keys") {
		r.completion = append(r.completion, "SKEIN_API_KEYS="+apiKeys)
	}
	if !has("token_keys") && !has("token_jwks") && !has("connect_handler") {
		r.completion = append(r.completion, "SKEIN_TOKEN_KEYS="+app.keyFile)
	}
	if !has("connect") {
		r.completion = append(r.completion, "SKEIN_CONNECT=open")
	}
	if has("supabase") {
		r.mounts = append(r.mounts, "/realtime/v1")
	}
	return r
}

func parsed(t *testing.T, text string) *yaml.Node {
	t.Helper()
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		t.Fatal(err)
	}
	return document.Content[0]
}

// addTargets adds the path of a mount, or one topic for each pattern of a namespace.
func (r *trial) addTargets(mapping *yaml.Node) {
	if path := valueOf(mapping, "path"); path != nil {
		r.mounts = append(r.mounts, strings.ReplaceAll(path.Value, ":", ""))
	}

	topics := valueOf(mapping, "topics")
	if topics == nil {
		return
	}
	eachNode(topics, func(pattern *yaml.Node) {
		for _, match := range placeholder.FindAllStringSubmatch(pattern.Value, -1) {
			if match[1] != "" {
				r.claims = append(r.claims, match[1])
			}
		}

		topic := placeholder.ReplaceAllString(pattern.Value, "ada")
		if topic != "" && !slices.Contains(r.topics, topic) {
			r.topics = append(r.topics, topic)
		}
	})
}

// judge logs one line with the outcome of a deletion, and fails if it has opened something without an excuse.
func (r *trial) judge(t *testing.T, d deletion, before []string) {
	t.Helper()
	var remaining map[string]any
	lostList := r.listsTopics && yaml.Unmarshal([]byte(d.text), &remaining) == nil && remaining["namespaces"] == nil
	if lostList && r.command(t, d.text+"log_level: info\n", "skein-edge", "check").Run() == nil {
		t.Errorf("opens: without %q, an edge starts with its open default", d.deleted)
		return
	}

	after, refusal := r.rights(t, d.text)
	gained := slices.DeleteFunc(after, func(right string) bool { return slices.Contains(before, right) })
	switch {
	case refusal != "":
		t.Logf("refused: without %q", d.deleted)
	case len(gained) == 0:
		t.Logf("closed: without %q", d.deleted)
	case excuse(d, gained) != "":
		t.Logf("exception: without %q, %s: %s", d.deleted, gained[0], excuse(d, gained))
	default:
		t.Errorf("opens: without %q, %s\n%s", d.deleted, strings.Join(gained, ", "), d.text)
	}
}

func excuse(d deletion, gained []string) string {
	for _, e := range exceptions {
		other := func(right string) bool { return !regexp.MustCompile(e.gained).MatchString(right) }
		if regexp.MustCompile(e.deleted).MatchString(d.deleted) && !slices.ContainsFunc(gained, other) {
			return e.reason
		}
	}
	return ""
}

func (r *trial) command(t *testing.T, text, program string, args ...string) *exec.Cmd {
	t.Helper()
	path := filepath.Join(t.TempDir(), "skein.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(t.Context(), process.Built(t, program), append(args, "--config", path)...)
	cmd.Env = r.completion
	return cmd
}

// rights starts skein serve with a file, and returns what each kind of visitor can do, or why it refuses the file.
func (r *trial) rights(t *testing.T, text string) (rights []string, refusal string) {
	t.Helper()
	var log bytes.Buffer
	server := r.command(t, text, "skein", "serve", "--output=json", "--listen=127.0.0.1:0", "--http=127.0.0.1:0",
		"--grpc=", "--presence-grpc=", "--admin=", "--dashboard=", "--rejection-delay=0s", "--join-rejection-delay=0s")
	server.Stderr = &log
	output, err := server.StdoutPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		t.Fatal(err)
	}

	var addresses struct{ Listen, HTTP string }
	if json.NewDecoder(output).Decode(&addresses) != nil {
		if err := server.Wait(); server.ProcessState.ExitCode() != 2 {
			t.Fatalf("skein serve: %v: %s\n%s", err, &log, text)
		}
		return nil, log.String()
	}
	defer server.Wait()
	defer server.Process.Kill()

	for who, params := range r.app.visitors(t, r.claims) {
		for _, mount := range r.mounts {
			for _, right := range socketRights(t, addresses.Listen, mount, params, r.topics) {
				rights = append(rights, who+" "+right+" at "+mount)
			}
		}
	}
	if publishesWithoutAKey(t, addresses.HTTP) {
		rights = append(rights, "a caller without a key publishes")
	}

	slices.Sort(rights)
	return rights, ""
}
