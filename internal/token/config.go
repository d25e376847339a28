package token

import (
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/pkg/grant"
)

// Config contains the rules for valid tokens.
type Config struct {
	Keys          []string      `conf:"token-keys" usage:"files with public keys that verify the tokens of clients, as PEM, DER, JWK or JWKS; read again when they change" secret:"file"`
	Secrets       []string      `conf:"token-secrets" usage:"files with shared secrets that verify the tokens of clients, one of at least 32 bytes in each line; read again when they change" secret:"file"`
	JWKS          string        `conf:"token-jwks" usage:"URL of a JWKS with keys that verify the tokens of clients; use https unless you trust the network"`
	Refresh       time.Duration `conf:"token-jwks-refresh" usage:"time between two fetches of the JWKS; a token with an unknown key id causes an earlier fetch"`
	Issuer        string        `conf:"token-issuer" usage:"claim iss that tokens must have; empty for any"`
	Audience      []string      `conf:"token-audience" usage:"accepted values of the claim aud, of which tokens must have one; empty or * for any. token-jwks requires it, because the keys of a provider can sign the tokens of other applications, too"`
	UserClaim     string        `conf:"token-user-claim" usage:"claim that names the user, such as sub or user_id; dots select a claim inside of another one, as in data.user.id"`
	Leeway        time.Duration `conf:"token-leeway" usage:"accepted difference between clocks for the claims exp and nbf"`
	RequireExpiry bool          `conf:"token-require-exp" usage:"reject tokens that never expire"`
	MaxBytes      conf.Size     `conf:"token-max-bytes" usage:"maximum size of a token"`
}

// Default returns a configuration without keys, so that every token is invalid.
func Default() Config {
	return Config{UserClaim: grant.UserClaim, Refresh: 5 * time.Minute, Leeway: 5 * time.Second, MaxBytes: 16 << 10}
}

// Limits of the options.
const (
	maxLeeway              = 10 * time.Minute
	minTokenSize conf.Size = 256
	maxTokenSize conf.Size = 64 << 10
)

// Validate returns all errors in c. It does not read files.
func (c Config) Validate() error {
	var p conf.Problems
	for _, s := range c.sources() {
		p.Check(s.path != "", "%s: a name is empty", s.option)
	}

	if c.JWKS != "" {
		u, err := url.Parse(c.JWKS)
		shown := c.JWKS
		if len(shown) >= minSecretBytes && !strings.Contains(shown, "://") {
			shown = keyfile.Name(shown) // it can be the keys themselves
		}
		isHTTP := func(scheme string) bool { return scheme == "https" || scheme == "http" }
		p.Check(err == nil && isHTTP(u.Scheme) && u.Host != "",
			"token-jwks: %q is not a URL such as https://auth.example.com/.well-known/jwks.json", shown)
	}

	p.Check(c.Refresh >= MinRefetch, "token-jwks-refresh: must be at least %s, got %s", MinRefetch, c.Refresh)
	for _, audience := range c.Audience {
		p.Check(audience != "", "token-audience: a name is empty")
	}
	p.Check(c.Leeway >= 0 && c.Leeway <= maxLeeway, "token-leeway: must be 0s to %s, got %s", maxLeeway, c.Leeway)
	p.Check(c.MaxBytes >= minTokenSize && c.MaxBytes <= maxTokenSize,
		"token-max-bytes: must be %s to %s, got %s", minTokenSize, maxTokenSize, c.MaxBytes)
	return p.Err()
}

// Enabled reports whether any keys are configured.
func (c Config) Enabled() bool { return len(c.Keys) > 0 || len(c.Secrets) > 0 || c.JWKS != "" }

// The options that name files.
const (
	keysOption    = "token-keys"
	secretsOption = "token-secrets" //nolint:gosec,nolintlint // the name of an option
)

// source is a key file. Its option says what it contains.
type source struct{ option, path string }

func (c Config) sources() []source {
	var all []source
	for _, path := range c.Keys {
		// A configuration that 0.15.0 can run too has its secrets in both options. See tests/compat/README.md.
		if !slices.Contains(c.Secrets, path) {
			all = append(all, source{keysOption, path})
		}
	}
	for _, path := range c.Secrets {
		all = append(all, source{secretsOption, path})
	}
	return all
}
