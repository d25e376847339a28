package namespace

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/conf"
)

// Settings contains the options that must be the same for edges and routers. One file can
// configure both.
type Settings struct {
	Namespaces     []Namespace   `conf:"namespaces" reload:"true" stated:"true" usage:"rules for topics, as a list of mappings. An exact name takes precedence over a prefix, and a longer prefix over a shorter one. A topic without a namespace cannot be joined. All processes need the same list. Only skein dev and the demo serve the open default, and only on a loopback address"`
	ConnectHandler string        `conf:"connect-handler" reload:"true" usage:"URL or gRPC target of the backend that authorizes client connections and origins, such as https://app.example/skein or dns:///chat:50051"`
	ConnectTimeout time.Duration `conf:"connect-timeout" reload:"true" usage:"timeout for calls of connect-handler"`
	TenantClaim    string        `conf:"tenant-claim" reload:"true" usage:"claim of the token, or else assign, that names the tenant of a client, such as org_id or app_metadata.org; tenants then take turns at a busy handler. Empty lets only users take turns. Set it for edges and routers"`
	Supabase       bool          `conf:"supabase" usage:"serve Supabase clients: adds the mount /realtime/v1, and gives the topics realtime:* the dialect supabase. These topics need a namespace. Set it for all processes"`

	BackendEvents `reload:"true"`
}

// DefaultSettings returns the settings of a fleet without a backend.
func DefaultSettings() Settings {
	return Settings{Namespaces: Default(), ConnectTimeout: DefaultTimeout, BackendEvents: defaultEvents()}
}

// Validate returns all errors in s.
func (s Settings) Validate() error {
	var p conf.Problems
	seen := map[string]string{}
	for _, n := range s.Effective()[:len(s.Namespaces)] { // an added copy has no errors of its own
		p.Add(n.Validate())
		if n.Handler != "" {
			p.Add(checkTarget(fmt.Sprintf("namespace %q: handler", n.Topics), n.Handler))
		}
		p.Add(n.distinct(seen))
	}
	p.Add(s.supabaseOmission(), s.conflictingCalls())

	if s.ConnectHandler != "" {
		p.Add(checkTarget("connect-handler", s.ConnectHandler))
	}
	p.Check(s.ConnectTimeout > 0, "connect-timeout: must be positive, got %s", s.ConnectTimeout)
	validName := !strings.ContainsAny(s.TenantClaim, "{}") && !strings.Contains("."+s.TenantClaim+".", "..")
	p.Check(validName || s.TenantClaim == "",
		"tenant-claim: want the name of a claim or an assign, such as org_id or app_metadata.org, got %q", s.TenantClaim)
	s.validateEvents(&p)
	return p.Err()
}

// conflictingCalls returns an error if two namespaces state different limits for one handler, which has only one queue.
func (s Settings) conflictingCalls() error {
	first := map[string]Namespace{} // that states a limit, by its handler
	for _, n := range s.Namespaces {
		other, stated := first[n.Handler]
		switch {
		case n.HandlerCalls == 0 || !n.CallsHandler():
		case !stated:
			first[n.Handler] = n
		case other.HandlerCalls != n.HandlerCalls:
			return fmt.Errorf("namespace %q: handler_calls is %d, but namespace %q states %d for the same handler; "+
				"they share one limit, so state it once", n.Topics, n.HandlerCalls, other.Topics, other.HandlerCalls)
		}
	}
	return nil
}

// httpURL matches the URLs of handlers: credentials, a host, a port, and a path with a query.
var httpURL = regexp.MustCompile(`(?i)^https?://(([\w.~!$&'()*+,;=:@-]|%[0-9a-f]{2})*@)?([\pL\w.-]+|\[[0-9a-f:.]+\])(:\d{1,5})?([/?]([^#%\pC]|%[0-9a-f]{2})*)?$`)

// checkTarget detects mistakes that would only be reported as a name that does not resolve.
func checkTarget(name, target string) error {
	scheme, _, hasScheme := strings.Cut(strings.ToLower(target), ":/")
	var problem string
	isHTTP := scheme == "http" || scheme == "https"
	switch {
	case strings.ContainsAny(target, " \t\r\n"):
		problem = "has a space"
	case httpURL.MatchString(target):
		return nil
	case hasScheme && isHTTP:
		problem = "is not a valid URL"
	case !hasScheme && strings.Contains(target, "/") && !strings.HasPrefix(target, "unix"):
		problem = "has a path, but no http:// or https://"
	case !strings.Contains(target, ":"):
		problem = "has no port"
	default:
		return nil
	}

	return fmt.Errorf("%s: %q %s: want a URL such as https://app.example/skein, or a gRPC target such as chat:50051", name, target, problem)
}
