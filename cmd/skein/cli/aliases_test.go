package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestEarlierCommands(t *testing.T) {
	for line, want := range map[string]string{
		"--router conn -o json conn e/1/2": "conns --router conn -o json e/1/2",
		"rebalance explain e1":             "rebalance status e1",
		"token key --alg ES256 --out key":  "keys token --alg ES256 --out key",
		"people online a --timeout 1s b":   "presence --user=a --timeout 1s --user=b",
		"people watch a":                   "presence --watch a",
		"doctor --patience=0s":             "doctor --for=0s",
		"tail --prefix room: --count 1":    "tail room:* --count 1",
		"trace publish a --dry-run":        "topic a",
		"trace unsample a":                 "trace --reset a",
		"conns --all --limit 2":            "conns --limit 2",
		"bench people --people 2":          "bench presence --people 2",
		// Names stay names.
		"trace sample --for 1m": "trace sample --for 1m",
		"conns --user --all":    "conns --user --all",
		"tail -- --prefix":      "tail -- --prefix",
		"topic conn":            "topic conn",
	} {
		root := idleRoot()
		got, err := resolveAliases(root, strings.Fields(line))
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, %v", line, got, err)
		}
		if cmd, rest, err := root.Find(got); err != nil || cmd.ParseFlags(rest) != nil || cmd.ValidateArgs(cmd.Flags().Args()) != nil {
			t.Errorf("%s is no valid command", got)
		}
	}
}

func TestTypedArguments(t *testing.T) {
	key := filepath.Join(t.TempDir(), "secret.key")
	if err := os.WriteFile(key, []byte(strings.Repeat("secret!", 6)), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		`"room:1","room:2","room:3"]`:       {"token", "make", "-o", "json", "--key", key, "--ttl", "7d", "--topics", "room:1, room:2,\nroom:3"},
		`["publish", "inspect"]`:            {"keys", "api", "a", "--scopes", "publish, inspect"},
		"was removed; use skein bench join": {"bench", "connect"},
		`--?\u202e`:                         {"topic", "--\x1b\u202e"},
		"redis://:(secret)@a":               {"version", "redis://:hunter2@a"},
	} {
		var out strings.Builder
		Main(t.Context(), Env{Args: args, Getenv: func(string) string { return "" }, Stdout: &out, Stderr: &out})
		if !strings.Contains(strings.NewReplacer("\n", "", "  ", "").Replace(out.String()), want) {
			t.Errorf("%q: %s is missing in\n%s", args, want, &out)
		}
	}
}

func TestUserNamesAreTakenAsTheyAre(t *testing.T) {
	names := []string{`a"b`, "Doe, Jane", "a\nb", "cn=a,ou=b"}
	got := splitUsers(append(names, "ada,bob"), []string{"cn=a,ou=b"})
	if want := slices.Concat(names, []string{"ada", "bob"}); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
