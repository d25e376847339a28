package token

import (
	"log/slog"
	"os"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/skein-mesh/skein/pkg/grant"
)

func TestGrantsFollowAnotherConfiguration(t *testing.T) {
	secret, other := strings.Repeat("a-", 20), strings.Repeat("b-", 20)
	both, first, second := write(t, []byte(other+"\n"+secret+"\n")), write(t, []byte(secret)), write(t, []byte(other))
	signer, err := NewSigner([]byte(secret), "HS256")
	if err != nil {
		t.Fatal(err)
	}
	signed := pair{signer: signer}.sign(t, "", map[string]any{"sub": "ada", "name": "Ada", "iss": "us", "aud": "chat"})
	for name, c := range map[string]struct {
		change           func(*Config)
		revoked, invalid bool
	}{
		"nothing":                 {change: func(*Config) {}},
		"the other key removed":   {change: func(c *Config) { c.Secrets = []string{first} }},
		"its key removed":         {change: func(c *Config) { c.Secrets = []string{second} }, revoked: true},
		"all keys removed":        {change: func(c *Config) { c.Secrets = nil }, revoked: true},
		"its issuer and audience": {change: func(c *Config) { c.Issuer, c.Audience = "us", []string{"chat"} }},
		"another issuer":          {change: func(c *Config) { c.Issuer = "them" }, revoked: true},
		"another audience":        {change: func(c *Config) { c.Audience = []string{"mail"} }, revoked: true},
		"an expiry required":      {change: func(c *Config) { c.RequireExpiry = true }, revoked: true},
		"another user":            {change: func(c *Config) { c.UserClaim = "name" }, revoked: true},
		"a missing file":          {change: func(c *Config) { c.Secrets = []string{second, second + ".missing"} }, invalid: true},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Default()
			cfg.Secrets = []string{both}
			v, err := New(cfg, slog.New(slog.DiscardHandler), noop.Meter{})
			if err != nil {
				t.Fatal(err)
			}
			if err := v.readFiles(); err != nil {
				t.Fatal(err)
			}
			v.publish()
			var granted *grant.Grant
			v.Verify(signed, func(g *grant.Grant, _ error) { granted = g })
			c.change(&cfg)
			use, err := v.Prepare(t.Context(), cfg)
			if granted == nil || v.Revoked(granted) || (err != nil) != c.invalid {
				t.Fatalf("before the change: grant %v, error %v", granted, err)
			}
			if err == nil {
				use()
			}
			if v.Revoked(granted) != c.revoked || c.revoked && len(v.Revocations()) == 0 {
				t.Errorf("revoked: %t, with %d notices", v.Revoked(granted), len(v.Revocations()))
			}
		})
	}
}

func TestARemovedAndARestoredKeyAreBothAnnounced(t *testing.T) {
	old, added := string(pairs()["ES256"].public), string(pairs()["EdDSA"].public)
	cfg := Default()
	cfg.Keys = []string{write(t, []byte(old+added))}
	v, err := New(cfg, slog.New(slog.DiscardHandler), noop.Meter{})
	if err != nil {
		t.Fatal(err)
	}
	if err := v.readFiles(); err != nil {
		t.Fatal(err)
	}
	v.publish()
	for _, step := range []struct {
		name, text string
		notices    int
	}{{"removed", added, 1}, {"restored", old + added, 1}, {"reordered", added + old, 0}} {
		for len(v.Revocations()) > 0 {
			<-v.Revocations()
		}
		if err := os.WriteFile(cfg.Keys[0], []byte(step.text), 0o600); err != nil {
			t.Fatal(err)
		}
		v.ReadFiles(t.Context())
		if got := len(v.Revocations()); got != step.notices {
			t.Errorf("%s: %d notices, want %d", step.name, got, step.notices)
		}
	}
}
