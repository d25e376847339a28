package conf

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

type withSecrets struct {
	Files []string `conf:"token-secrets" secret:"file"`
	Keys  []string `conf:"gossip-keys" secret:"true"`
	Store string   `conf:"history-store"`
	Rows  []keyRow `conf:"api-keys"`

	Headers []string `conf:"handler-headers" secret:"true"`
}

func (*withSecrets) Validate() error { return nil }

type keyRow struct {
	Name   string `conf:"name"`
	SHA256 string `conf:"sha256"`
	File   string `conf:"file" secret:"file"`
}

func TestWarningsNameTheOptionsWithExampleKeys(t *testing.T) {
	const (
		examples = "../keyfile/testdata/"
		gossip   = "c2tlaW4tZXhhbXBsZS1rZXktbm90LXNlY3JldC0wMDE="
		hash     = "2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae"
	)
	own := filepath.Join(t.TempDir(), "own.key")
	if err := os.WriteFile(own, []byte(strings.Repeat("own-", 10)), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		cfg  withSecrets
		want []string
	}{
		{withSecrets{Files: []string{own, "missing.key", t.TempDir()}, Store: "redis://:own-password@foo"}, nil},
		{withSecrets{Files: []string{own, examples + "example-token.txt"}}, []string{"token-secrets"}},
		{withSecrets{Files: []string{examples + "example-backend.txt"}}, []string{"token-secrets"}},
		{withSecrets{Keys: []string{strings.Repeat("A", 43) + "=", gossip}}, []string{"gossip-keys"}},
		{withSecrets{Store: "redis://:skein-example-password-not-secret@valkey:6379/0"}, []string{"history-store"}},
		{withSecrets{Store: "redis://valkey?password_file=" + examples + "example-token.txt"}, []string{"history-store"}},
		{
			withSecrets{Rows: []keyRow{{"a", "", examples + "example-backend.txt"}, {"b", "", own}, {"c", hash, ""}}},
			[]string{`api-keys "a"`, `api-keys "c"`},
		},
	} {
		var got []string
		for _, w := range Warnings(&c.cfg) {
			got = append(got, w.Option)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got warnings about %q, want %q", c.cfg, got, c.want)
		}
	}
}

func TestAPlaceholderIsRejectedInEveryKindOfOption(t *testing.T) {
	for arg, want := range map[string]bool{
		"--gossip-keys=own,${UNFILLED}":                        true,
		"--history-store=redis://:$(UNFILLED)@valkey":          true,
		"--history-store=redis://:%24%7BUNFILLED%7D@valkey":    true,
		"--history-store=https://a.example?token={{UNFILLED}}": true,
		"--handler-headers=Authorization: Bearer ${UNFILLED}":  true,
		"--handler-headers=X-Api-Key: {{ UNFILLED }}":          true,
		"--handler-headers=X-Greeting: {{ name }}":             false,
		"--history-store=redis://:$ecret{1}@valkey":            false,
		"--api-keys=[{name: '${UNFILLED}'}]":                   false,
	} {
		err := Load(&withSecrets{}, Source{Args: []string{arg}, Getenv: func(string) string { return "" }})
		if (err != nil) != want {
			t.Errorf("%s: got %v, want an error: %t", arg, err, want)
		} else if want && (!strings.Contains(err.Error(), "placeholder") || strings.Contains(err.Error(), "UNFILLED")) {
			t.Errorf("%s: got %v, want the cause without the value", arg, err)
		}
	}
}
