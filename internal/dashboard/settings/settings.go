// Package settings contains the options of the dashboard. It is separate, because the options
// belong to presence instances, which do not import the dashboard itself.
package settings

import (
	"net/url"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/hostcheck"
)

// Dashboard configures the dashboard of a presence instance.
type Dashboard struct {
	Address string `conf:"dashboard" usage:"host:port of the web dashboard; empty turns it off. Users of other machines need an API key or OpenID Connect to log in"`
	URL     string `conf:"dashboard-url" usage:"URL at which browsers reach the dashboard through a proxy with TLS, such as https://skein.example.com; required for OpenID Connect, and for addresses that other machines can reach"`
	OIDC
}

// OIDC configures the login with OpenID Connect.
type OIDC struct {
	Issuer     string   `conf:"dashboard-oidc-issuer" usage:"URL of an OpenID Connect provider, such as https://accounts.example.com, whose users can log in to the dashboard; empty turns it off"`
	ClientID   string   `conf:"dashboard-oidc-client-id" usage:"client id of the dashboard at the provider. The redirect URL to register there is dashboard-url with /dashboard/login/oidc/callback"`
	SecretFile string   `conf:"dashboard-oidc-secret-file" usage:"file that contains the client secret, read again for each login; empty for a public client" secret:"file"`
	Claim      string   `conf:"dashboard-oidc-claim" usage:"claim of the ID token or of UserInfo that decides about the permissions, such as groups, roles, email or realm_access.roles"`
	Scopes     []string `conf:"dashboard-oidc-scopes" usage:"permissions for values of the claim, each VALUE=SCOPE, such as sre=admin,support=inspect,support=disconnect; * means all users of the provider. The scopes are those of API keys"`

	RequestScopes []string `conf:"dashboard-oidc-request-scopes" usage:"OAuth scopes that a login requests in addition to openid; empty requests profile, email, and the name of the claim if the provider lists it as a scope"`
}

// Default returns the settings for one machine.
func Default() Dashboard {
	return Dashboard{Address: "127.0.0.1:6002", OIDC: OIDC{Claim: "groups"}}
}

// Protection is how the presence instance protects its other ports.
type Protection struct {
	APIKeys, TLS bool
	Insecure     bool // other machines may connect without TLS
}

// Validate returns all errors in o.
func (o Dashboard) Validate(p Protection) error {
	if o.Address == "" {
		return nil
	}

	var problems conf.Problems
	check := problems.Check
	_, _, err := cluster.SplitHostPort(o.Address)
	check(err == nil, "dashboard: %w", err)
	check(o.URL == "" || isOrigin(o.URL),
		"dashboard-url: %q must have a scheme and a host, and no path, such as https://skein.example.com", o.URL)

	public := o.URL != "" || !hostcheck.Loopback(o.Address)
	check(!public || p.Insecure || strings.HasPrefix(o.URL, "https://"),
		"dashboard: %s: other machines can reach it without TLS; set dashboard-url to the https URL of a proxy, or set insecure if you trust the network", o.Address)
	check(!public || p.APIKeys || o.Issuer != "",
		"dashboard: %s: other machines can reach it without a login; set api-keys or dashboard-oidc-issuer", o.Address)
	check(o.Issuer == "" || !p.APIKeys || p.TLS,
		"dashboard-oidc-issuer: its users have no API key, so the dashboard needs a certificate to call the fleet; set tls-cert, tls-key and tls-ca")

	problems.Add(o.validateOIDC())
	return problems.Err()
}

// isOrigin reports whether text is an HTTP URL with a host, and without a path.
func isOrigin(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}

	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Host != "" && strings.Trim(u.Path, "/") == ""
}

func (o Dashboard) validateOIDC() error {
	if o.Issuer == "" {
		return nil
	}

	var p conf.Problems
	for _, required := range [][2]string{
		{"dashboard-url", o.URL}, {"dashboard-oidc-client-id", o.ClientID}, {"dashboard-oidc-claim", o.Claim}, {"dashboard-oidc-scopes", strings.Join(o.Scopes, "")},
	} {
		p.Check(required[1] != "", "%s: OpenID Connect requires it", required[0])
	}

	for _, rule := range o.Scopes {
		value, scope := cutRule(rule)
		p.Check(value != "" && slices.Contains(apikey.Scopes(), scope),
			"dashboard-oidc-scopes: %q must be VALUE=SCOPE, with one of the scopes %s", rule, strings.Join(apikey.Scopes(), ", "))
	}
	return p.Err()
}

// ScopesOf returns the scopes of a user whose claim has these values.
func (o OIDC) ScopesOf(values []string) []string {
	var scopes []string
	for _, rule := range o.Scopes {
		value, scope := cutRule(rule)
		if value == "*" || slices.ContainsFunc(values, func(v string) bool { return o.same(v, value) }) {
			scopes = append(scopes, scope)
		}
	}
	return scopes
}

// same reports whether two values of the claim are equal. It ignores the case of email addresses. It compares their
// lengths too, because Unicode's Kelvin sign would otherwise be equal to k.
func (o OIDC) same(a, b string) bool {
	sameAddress := o.Claim != "sub" && strings.Contains(a, "@") && len(a) == len(b) && strings.EqualFold(a, b)
	return a == b || sameAddress
}

// Warnings returns the settings that are risky or have no effect.
func (o Dashboard) Warnings() []conf.Warning {
	hasOptions := o.URL != "" || o.Issuer != ""
	hasOIDCOptions := o.ClientID != "" || o.SecretFile != "" || len(o.Scopes)+len(o.RequestScopes) > 0
	switch {
	case o.Address == "" && hasOptions:
		return []conf.Warning{{
			Option: "dashboard", Text: "is empty, so the other options of the dashboard have no effect", Fix: "Set an address, or remove these options.", Minor: true,
		}}
	case o.Issuer == "" && hasOIDCOptions:
		return []conf.Warning{{
			Option: "dashboard-oidc-issuer", Text: "is empty, so the other options of OpenID Connect have no effect", Fix: "Set it to the URL of your provider.",
		}}
	case len(o.ScopesOf(nil)) > 0:
		return []conf.Warning{{
			Option: "dashboard-oidc-scopes", Text: "* admits every account of the provider; at a public one, such as Google, everyone can create an account",
			Fix: "Name groups or roles instead. For Google, set dashboard-oidc-claim to hd, and name your domain.",
		}}
	}
	return nil
}

// cutRule splits a rule at the last =, because values can contain it.
func cutRule(rule string) (value, scope string) {
	value, scope, found := strings.CutLast(rule, "=")
	if !found {
		return "", ""
	}
	return value, scope
}

// Origin returns the origin of pages behind a proxy; empty without one.
func (o Dashboard) Origin() string { return strings.TrimRight(o.URL, "/") }

// Secure reports whether browsers use TLS.
func (o Dashboard) Secure() bool { return strings.HasPrefix(o.URL, "https://") }
