package dev_test

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/cmd/skein/dev"
	"github.com/skein-mesh/skein/pkg/conf"
)

func TestLoadReadsAndChecksTheOptions(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing.key")
	fleet, err := dev.Load(conf.Source{
		Args:   []string{"--admin=127.0.0.1:1", "--connect=token", "--token-keys=" + missing},
		Getenv: func(string) string { return "" }, Stderr: io.Discard,
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := fleet.Admin(); got != "127.0.0.1:1" {
		t.Errorf("the admin port is %q, want 127.0.0.1:1", got)
	}
	if err := fleet.Check(t.Context()); err == nil || !strings.Contains(err.Error(), "token-keys") {
		t.Errorf("got %v, want an error about token-keys", err)
	}
}
