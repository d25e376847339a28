package settings

import (
	"slices"
	"strings"
	"testing"
)

func TestPublicDashboardsNeedTLSAndALogin(t *testing.T) {
	const https = "https://skein.example.com"
	provider := OIDC{Issuer: "https://accounts.example.com", ClientID: "skein", Claim: "groups", Scopes: []string{"a=b=admin", "*=inspect"}}
	for name, c := range map[string]struct {
		o    Dashboard
		p    Protection
		want string // empty if the options are valid
	}{
		"default":               {Default(), Protection{}, ""},
		"off":                   {Dashboard{URL: "nonsense"}, Protection{}, ""},
		"no port":               {Dashboard{Address: "x"}, Protection{}, "dashboard: "},
		"public":                {Dashboard{Address: ":6002"}, Protection{APIKeys: true}, "without TLS"},
		"public without login":  {Dashboard{Address: ":6002", URL: https}, Protection{TLS: true}, "without a login"},
		"proxy on this machine": {Dashboard{Address: "127.0.0.1:6002", URL: https}, Protection{}, "without a login"},
		"public with keys":      {Dashboard{Address: ":6002", URL: https}, Protection{APIKeys: true}, ""},
		"trusted network":       {Dashboard{Address: ":6002"}, Protection{Insecure: true}, "without a login"},
		"trusted, with keys":    {Dashboard{Address: ":6002"}, Protection{Insecure: true, APIKeys: true}, ""},
		"URL with a path":       {Dashboard{Address: ":6002", URL: https + "/skein"}, Protection{APIKeys: true}, "no path"},
		"provider":              {Dashboard{Address: ":6002", URL: https, OIDC: provider}, Protection{TLS: true}, ""},
		"provider without TLS":  {Dashboard{Address: ":6002", URL: https, OIDC: provider}, Protection{APIKeys: true}, "tls-cert"},
		"provider without URL":  {Dashboard{Address: "127.0.0.1:6002", OIDC: provider}, Protection{}, "dashboard-url"},
		"unknown scope":         {Dashboard{Address: ":6002", URL: https, OIDC: OIDC{Issuer: "x", ClientID: "x", Claim: "x", Scopes: []string{"sre=root"}}}, Protection{}, `"sre=root"`},
	} {
		err := c.o.Validate(c.p)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
	if got := provider.ScopesOf([]string{"a=b"}); !slices.Equal(got, []string{"admin", "inspect"}) {
		t.Errorf("got %q", got)
	}
}

func TestOnlyAddressesIgnoreTheCase(t *testing.T) {
	o := OIDC{Claim: "email", Scopes: []string{"kim@example.com=admin", "sre=admin"}}
	for value, want := range map[string]int{"Kim@Example.com": 1, "\u212aim@example.com": 0, "sre": 1, "SRE": 0} {
		if got := o.ScopesOf([]string{value}); len(got) != want {
			t.Errorf("%q: %v", value, got)
		}
	}
}

func TestWarnings(t *testing.T) {
	const issuer = "https://accounts.example.com"
	for want, o := range map[string]OIDC{
		"":                      {Issuer: issuer, Scopes: []string{"sre=admin"}},
		"dashboard-oidc-scopes": {Issuer: issuer, Scopes: []string{"*=inspect"}},
		"dashboard-oidc-issuer": {ClientID: "skein"},
	} {
		var got []string
		for _, w := range (Dashboard{Address: ":6002", OIDC: o}).Warnings() {
			got = append(got, w.Option)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: warnings about %q", o, got)
		}
	}
}
