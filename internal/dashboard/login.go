package dashboard

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"strings"
	"sync"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/dashboard/settings"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/web"
)

// maxLogin is the maximum size of a login request, in bytes.
const maxLogin = 4 << 10

// login serves the pages, and the requests that start and end sessions.
type login struct {
	// Static after construction.
	http.Handler
	options   settings.Dashboard
	deps      Deps
	sessions  *sessions
	anonymous string // secret of the session that all users share; empty if a login was needed at the start
	provider  *provider

	mu     sync.Mutex // guards ticket
	ticket string     // for one login by URL, see [TicketPath]; empty after its use
}

// newLogin returns the handler for all requests except sockets.
func newLogin(o settings.Dashboard, deps Deps, s *sessions) *login {
	l := &login{options: o, deps: deps, sessions: s, ticket: deps.Ticket}
	if o.Issuer != "" {
		l.provider = newProvider(o, deps.Log)
	}
	if l.methods() == "" && deps.Ticket == "" {
		l.anonymous = s.start(session{scopes: deps.Scopes, anonymous: true}, 0)
	}

	mux := http.NewServeMux()
	mux.Handle("/dashboard/", web.Dashboard())
	mux.Handle("/assets/", web.Dashboard())
	mux.Handle("GET /{$}", http.RedirectHandler("/dashboard/", http.StatusFound))
	mux.Handle("GET /dashboard", http.RedirectHandler("/dashboard/", http.StatusFound))
	mux.HandleFunc("GET /dashboard/session.json", l.serveSession)
	mux.HandleFunc("GET /dashboard/login/ticket/{ticket}", l.useTicket)
	mux.HandleFunc("POST /dashboard/login", l.useKey)
	mux.HandleFunc("POST /dashboard/logout", l.logout)
	if l.provider != nil {
		mux.HandleFunc("GET /dashboard/login/oidc", l.startOIDC)
		mux.HandleFunc("GET "+callbackPath, l.finishOIDC)
	}

	// Browsers send requests of other sites with the cookies of users.
	sameSite := http.NewCrossOriginProtection()
	if o.URL != "" {
		_ = sameSite.AddTrustedOrigin(o.Origin()) // the URL was validated
	}
	l.Handler = deps.Hosts.Handler(sameSite.Handler(mux))
	return l
}

// methods returns the ways to log in, as in session.json.
func (l *login) methods() string {
	var methods []string
	if l.deps.Security.Keys().Len() > 0 {
		methods = append(methods, "key")
	}
	if l.provider != nil {
		methods = append(methods, "oidc")
	}
	staysOpen := methods == nil && l.anonymous != "" && l.sessions.byToken(derive(l.anonymous)) != nil
	if staysOpen {
		return "none"
	}
	return strings.Join(methods, ",")
}

// sessionInfo is session.json.
type sessionInfo struct {
	Login  string   `json:"login"`
	Reason string   `json:"reason,omitempty"` // why a login failed
	User   string   `json:"user,omitempty"`
	Scopes []string `json:"scopes,omitempty"`
	Token  string   `json:"token,omitempty"`
	Fleet  string   `json:"fleet,omitempty"`
	Demo   bool     `json:"demo,omitempty"`
}

// serveSession serves session.json, from which a page learns the token for its socket, or how to log in.
func (l *login) serveSession(w http.ResponseWriter, r *http.Request) {
	s, token := l.sessions.ofCookie(r)
	if s == nil && l.anonymous != "" {
		token = derive(l.anonymous)
		s = l.sessions.byToken(token)
	}

	// On a local port, the anonymous session is for users of this machine, so a request through a proxy is rejected.
	// An exposed port has such a session only with skein dashboard --no-login, which is meant to admit everybody.
	localOnly := s != nil && s.anonymous && !hostcheck.Exposed(l.deps.Listener)
	if err := hostcheck.Unproxied(r.Header); err != nil && localOnly {
		reason := err.Error() + "; set api-keys or dashboard-oidc-issuer for a login, or open the dashboard without the proxy"
		l.deps.Security.Refusals().Add(r.Context(), steps.RefusedNoKey, r.RemoteAddr, "dashboard login refused", "error", reason)
		respond(w, http.StatusUnauthorized, sessionInfo{Reason: reason})
		return
	}

	if s == nil {
		reason := ""
		switch {
		case l.methods() != "":
		case l.deps.Ticket != "":
			reason = "open the URL that skein dashboard printed; it works once"
		default:
			reason = "the API keys were removed; add one, or restart presence to use the dashboard without a login"
		}
		respond(w, http.StatusUnauthorized, sessionInfo{Login: l.methods(), Reason: reason})
		return
	}

	respond(w, http.StatusOK, sessionInfo{Login: l.methods(), User: s.user, Scopes: s.scopes, Token: token, Fleet: l.deps.Name, Demo: l.deps.Demo})
}

// useKey logs in with an API key.
func (l *login) useKey(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Key string `json:"key"`
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxLogin)).Decode(&request); err != nil {
		respond(w, http.StatusBadRequest, sessionInfo{Login: l.methods(), Reason: `the request must be {"key": "..."}`})
		return
	}

	request.Key = strings.TrimSpace(request.Key) // as in the header of a call
	key, known := l.deps.Security.Keys().Find(request.Key)
	switch {
	case !known:
		l.refuse(w, r, steps.RefusedUnknownKey, http.StatusUnauthorized, "the API key is not known here")
	case len(key.Topics) > 0:
		l.refuse(w, r, steps.RefusedTopic, http.StatusForbidden, "the API key "+key.Name+" is limited to some topics; use a key without topics")
	case !apikey.Allow(key.Scopes, apikey.Inspect):
		l.refuse(w, r, steps.RefusedScope, http.StatusForbidden, "the API key "+key.Name+" does not have the scope inspect")
	default:
		l.start(w, r, session{user: key.Name, scopes: key.Scopes, key: request.Key})
		w.WriteHeader(http.StatusNoContent)
	}
}

// refuse rejects a login.
func (l *login) refuse(w http.ResponseWriter, r *http.Request, why steps.Refusal, status int, text string) {
	l.deps.Security.Refusals().Add(r.Context(), why, r.RemoteAddr, "dashboard login refused", "error", text)
	respond(w, status, sessionInfo{Login: l.methods(), Reason: text})
}

// start begins a session in the browser.
func (l *login) start(w http.ResponseWriter, r *http.Request, s session) {
	l.deps.Log.InfoContext(r.Context(), "dashboard login", "user", s.user, "scopes", s.scopes, "address", r.RemoteAddr)
	secret := l.sessions.start(s, sessionTime)
	setCookie(w, r, l.options.Secure(), secret)
}

func (l *login) logout(w http.ResponseWriter, r *http.Request) {
	if s, _ := l.sessions.ofCookie(r); s != nil {
		l.sessions.end(s.id)
	}
	setCookie(w, r, l.options.Secure(), "")
	w.WriteHeader(http.StatusNoContent)
}

// NewTicket returns a random [Deps.Ticket].
func NewTicket() string { return rand.Text() }

// TicketPath returns the path that logs a browser in. It works once, so that nobody can use a
// URL from the list of processes later.
func TicketPath(ticket string) string { return "/dashboard/login/ticket/" + ticket }

func (l *login) useTicket(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	valid := l.ticket != "" && subtle.ConstantTimeCompare([]byte(r.PathValue("ticket")), []byte(l.ticket)) == 1
	if valid {
		l.ticket = ""
	}
	l.mu.Unlock()

	if valid {
		l.start(w, r, session{scopes: l.deps.Scopes})
	}
	http.Redirect(w, r, "/dashboard/", http.StatusFound)
}

func respond(w http.ResponseWriter, status int, content any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(object(content))) // fails only if the client has disconnected
}
