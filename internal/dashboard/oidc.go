package dashboard

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/skein-mesh/skein/internal/dashboard/settings"
	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/internal/steps"
)

const (
	callbackPath  = "/dashboard/login/oidc/callback"
	pendingCookie = "skein_dashboard_oidc"
	pendingTime   = 10 * time.Minute // for the user to log in at the provider
	providerTime  = 10 * time.Second // timeout of requests to the provider
)

// provider is an OpenID Connect provider. Its configuration is loaded on the first login, so
// that presence starts without it.
type provider struct {
	options settings.Dashboard
	log     *slog.Logger

	mu     sync.Mutex // guards the fields below
	found  *oidc.Provider
	client *oauth2.Config
}

func newProvider(o settings.Dashboard, log *slog.Logger) *provider {
	return &provider{options: o, log: log}
}

// load reads the client secret for each login, because providers let it expire.
func (p *provider) load(ctx context.Context) (*oauth2.Config, *oidc.Provider, error) {
	secret := ""
	if p.options.SecretFile != "" {
		data, err := keyfile.Read(p.options.SecretFile)
		secret = keyfile.Value(data)
		if err == nil {
			err = keyfile.CheckSecret(secret)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("dashboard-oidc-secret-file: %w", err)
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.found == nil {
		// The provider keeps the context for later requests of its keys.
		found, err := oidc.NewProvider(oidc.ClientContext(context.WithoutCancel(ctx), &http.Client{Timeout: providerTime}), p.options.Issuer)
		if err != nil {
			return nil, nil, fmt.Errorf("dashboard-oidc-issuer: cannot load the configuration of the provider: %w", err)
		}
		p.found = found
	}

	if p.client == nil || p.client.ClientSecret != secret {
		p.client = &oauth2.Config{
			ClientID: p.options.ClientID, ClientSecret: secret, Endpoint: p.found.Endpoint(),
			RedirectURL: p.options.Origin() + callbackPath, Scopes: requestedScopes(p.found, p.options.OIDC),
		}
	}
	return p.client, p.found, nil
}

// requestedScopes returns the OAuth scopes of a login. Some providers, such as Dex, send a
// claim only if the scope with its name is requested. Other providers reject unknown scopes.
func requestedScopes(p *oidc.Provider, o settings.OIDC) []string {
	if own := strings.Fields(strings.Join(o.RequestScopes, " ")); len(own) > 0 {
		return append([]string{oidc.ScopeOpenID}, slices.DeleteFunc(own, func(s string) bool { return s == oidc.ScopeOpenID })...)
	}

	scopes := []string{oidc.ScopeOpenID, "profile", "email"}
	var metadata struct {
		Supported []string `json:"scopes_supported"`
	}
	err := p.Claims(&metadata)
	offered := err == nil && slices.Contains(metadata.Supported, o.Claim)
	if offered && !slices.Contains(scopes, o.Claim) {
		scopes = append(scopes, o.Claim)
	}
	return scopes
}

// startOIDC redirects to the provider. A cookie keeps the random values that the callback
// compares, so that the response belongs to a login that this browser started.
func (l *login) startOIDC(w http.ResponseWriter, r *http.Request) {
	client, _, err := l.provider.load(r.Context())
	if err != nil {
		l.failOIDC(w, r, err)
		return
	}

	state, nonce, verifier := rand.Text(), rand.Text(), oauth2.GenerateVerifier()
	l.setPending(w, strings.Join([]string{state, nonce, verifier}, "."), int(pendingTime/time.Second))
	http.Redirect(w, r, client.AuthCodeURL(state, oidc.Nonce(nonce), oauth2.S256ChallengeOption(verifier)), http.StatusFound)
}

// setPending stores the values of a login. The cookie is Lax, because the provider sends the
// browser back from another site.
func (l *login) setPending(w http.ResponseWriter, value string, age int) {
	http.SetCookie(w, &http.Cookie{ //nolint:gosec // Secure is set behind a proxy with TLS
		Name: pendingCookie, Value: value, Path: callbackPath, MaxAge: age, Secure: l.options.Secure(), HttpOnly: true, SameSite: http.SameSiteLaxMode,
	})
}

// finishOIDC is called with the code of the provider.
func (l *login) finishOIDC(w http.ResponseWriter, r *http.Request) {
	cookie, err := r.Cookie(pendingCookie)
	l.setPending(w, "", -1) // a negative age deletes the cookie
	if err != nil {
		l.failOIDC(w, r, errors.New("the login took too long; try again"))
		return
	}

	s, err := l.provider.exchange(r, strings.Split(cookie.Value, "."))
	if err != nil {
		l.failOIDC(w, r, err)
		return
	}

	l.start(w, r, s)

	// After a redirect, the browser would not send the cookie, because the provider is another
	// site. A new page of this site does.
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write([]byte(`<!doctype html><meta http-equiv="refresh" content="0;url=/dashboard/"><title>Skein</title>`))
}

func (l *login) failOIDC(w http.ResponseWriter, r *http.Request, err error) {
	l.deps.Security.Refusals().Add(r.Context(), steps.RefusedOIDC, r.RemoteAddr, "dashboard login refused", "error", err)
	http.Error(w, "The login failed: "+err.Error(), http.StatusForbidden)
}

// exchange returns the session of the user who logged in at the provider. pending has the state, the nonce and the
// verifier that [login.startOIDC] has stored in the cookie.
func (p *provider) exchange(r *http.Request, pending []string) (session, error) {
	client, found, err := p.load(r.Context())
	if err != nil {
		return session{}, err
	}

	query := r.URL.Query()
	if len(pending) != 3 || subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(pending[0])) != 1 {
		return session{}, errors.New("the response belongs to another login; try again")
	}
	if problem := query.Get("error"); problem != "" {
		err := fmt.Errorf("the provider returned %.100q: %.500q", problem, query.Get("error_description"))
		if problem == "invalid_scope" {
			err = fmt.Errorf("%w; the dashboard requested %q, see dashboard-oidc-request-scopes", err, client.Scopes)
		}
		return session{}, err
	}

	nonce, verifier := pending[1], pending[2]
	ctx, cancel := context.WithTimeout(r.Context(), providerTime)
	defer cancel()
	tokens, err := client.Exchange(ctx, query.Get("code"), oauth2.VerifierOption(verifier))
	if err != nil {
		return session{}, fmt.Errorf("the provider rejected the code: %w", err)
	}

	text, _ := tokens.Extra("id_token").(string)
	token, err := found.Verifier(&oidc.Config{ClientID: client.ClientID}).Verify(ctx, text)
	if err != nil {
		return session{}, fmt.Errorf("the token of the provider is invalid: %w", err)
	}
	if subtle.ConstantTimeCompare([]byte(token.Nonce), []byte(nonce)) != 1 {
		return session{}, errors.New("the token of the provider belongs to another login; try again")
	}

	return p.sessionOf(ctx, token, func() (*oidc.UserInfo, error) {
		if found.UserInfoEndpoint() == "" {
			return nil, nil
		}
		return found.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	})
}
