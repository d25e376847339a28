package admit

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Keywords of the check-origin option.
const (
	originOwn     = "own"
	originConn    = "conn"
	originOff     = "off"
	originHandler = "handler"
)

// origins decides which web pages may connect.
type origins struct {
	all       bool // no check
	byHandler bool // the handler decides
	own       bool // the host of the request
	conn      bool // the scheme, host and port of the request
	exact     []string
	patterns  []pattern
}

// site is a parsed origin, as in Phoenix: the scheme is in lower case, a missing port is
// the default port of the scheme, and the host is unchanged.
type site struct {
	scheme, host, port string
}

// pattern matches sites. Empty parts match all values.
type pattern struct {
	site

	wild bool // also matches all subdomains
}

// parseOrigins parses the check-origin option, and reports all errors.
func parseOrigins(words []string) (*origins, error) {
	o := &origins{}
	var errs []error
	for _, word := range words {
		switch strings.ToLower(word) { // Phoenix has false, true and :conn
		case originOff, "false", "no":
			o.all = true
		case originHandler:
			o.byHandler = true
		case originOwn, "true", "yes", "on":
			o.own = true
		case originConn, ":conn":
			o.conn = true
		default:
			errs = append(errs, o.add(word))
		}
	}

	if len(words) == 0 {
		errs = append(errs,
			errors.New("check-origin: must not be empty; use own, conn, off, handler or a list of origins"))
	}
	exclusive := o.all || o.byHandler
	if exclusive && len(words) > 1 {
		errs = append(errs, fmt.Errorf("check-origin: %q: off and handler cannot be combined with other values",
			strings.Join(words, ",")))
	}
	return o, errors.Join(errs...)
}

// add parses one origin of the option. A scheme without a host, such as file://, must match exactly. Everything else
// becomes a pattern, in which * can stand for the subdomains, for the port, or for the host of a non-web scheme.
func (o *origins) add(word string) error {
	text, anyPort := strings.CutSuffix(strings.TrimSuffix(word, "/"), ":*")
	at, ok := parseSite(text)
	scheme, hostless := strings.CutSuffix(word, "://")
	switch {
	case !ok && hostless && validScheme(scheme):
		o.exact = append(o.exact, word)
		return nil
	case !ok:
		return fmt.Errorf("check-origin: %q is none of own, conn, off, handler and origins such as https://example.com, //*.example.com and file://", word)
	case !strings.HasSuffix(strings.TrimSuffix(text, ":"+at.port), "//"+bracketed(at.host)):
		return fmt.Errorf("check-origin: %q: an origin must end with its host and port", word)
	}

	host, wild := strings.CutPrefix(at.host, "*.")
	web := at.scheme == "" || impliedPort(at.scheme) != ""
	switch {
	case at.host == "*" && !web: // each installation of a browser extension has another host
		host = ""
	case host == "" || strings.Contains(host, "*"):
		return fmt.Errorf("check-origin: %q: use * only as in //*.example.com, http://localhost:* and moz-extension://*; off allows all origins", word)
	case web:
		host = strings.ToLower(host) // as browsers send it
	}

	if anyPort {
		at.port = ""
	}
	at.host = host
	o.patterns = append(o.patterns, pattern{at, wild})
	return nil
}

func bracketed(host string) string {
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}

// allow reports whether a web page of the origin may connect to the requested URL. Empty
// origins and "null" are only allowed if there is no check.
func (o *origins) allow(origin string, requested *url.URL) bool {
	if o.all || slices.Contains(o.exact, origin) {
		return true
	}

	from, ok := parseSite(origin)
	if !ok {
		return false
	}

	if requested != nil && o.allowsOwn(from, requested) {
		return true
	}
	return slices.ContainsFunc(o.patterns, func(p pattern) bool { return p.match(from) })
}

// allowsOwn reports whether the keyword own or conn allows a page to connect to the requested URL.
func (o *origins) allowsOwn(from site, requested *url.URL) bool {
	if !o.own && !o.conn {
		return false
	}

	to := site{strings.ToLower(requested.Scheme), requested.Hostname(), requested.Port()}
	if to.port == "" {
		to.port = impliedPort(to.scheme)
	}

	if strings.EqualFold(from.host, to.host) {
		sameSite := from.scheme == to.scheme && from.port == to.port
		return o.own || sameSite
	}
	return o.own && loopback(from.host) && loopback(to.host)
}

// loopback reports whether a host is this machine. During development, tools open pages
// at localhost, while the URL of the socket contains 127.0.0.1.
func loopback(host string) bool { return hostcheck.Loopback(net.JoinHostPort(host, "")) }

// match compares hosts case-sensitively, as Phoenix does, because browsers send them in
// lower case.
func (p pattern) match(s site) bool {
	schemeMatches := p.scheme == "" || p.scheme == s.scheme
	portMatches := p.port == "" || p.port == s.port
	if !schemeMatches || !portMatches {
		return false
	}

	if p.host == "" || p.host == s.host {
		return true
	}
	return p.wild && strings.HasSuffix(s.host, "."+p.host)
}

// parseSite parses "scheme://host:port" as Phoenix does: scheme and port are optional,
// and a path is ignored. It returns false without a host, and for characters that no
// browser sends: user names, spaces, control characters and backslashes.
func parseSite(text string) (site, bool) {
	scheme, rest, ok := strings.Cut(text, "//")
	if !ok || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r == '\\' || r == '@' || r >= 0x7f }) {
		return site{}, false
	}

	name, colon := strings.CutSuffix(scheme, ":")
	wellFormed := colon && validScheme(name)
	if scheme != "" && !wellFormed {
		return site{}, false
	}

	s := site{scheme: strings.ToLower(name)}
	authority := rest
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		authority = rest[:end]
	}
	s.host, s.port, ok = splitPort(authority)
	if !ok || s.host == "" {
		return site{}, false
	}
	if s.port == "" {
		s.port = impliedPort(s.scheme)
	}
	return s, true
}

// splitPort separates host and port. The host of "[::1]" is "::1".
func splitPort(authority string) (host, port string, ok bool) {
	if inner, after, found := strings.Cut(authority, "]"); found {
		strayText := after != "" && after[0] != ':'
		if !strings.HasPrefix(inner, "[") || strayText {
			return "", "", false
		}
		host, port = inner[1:], strings.TrimPrefix(after, ":")
	} else {
		host, port, _ = strings.Cut(authority, ":")
	}
	return host, port, strings.Trim(port, "0123456789") == "" && !strings.Contains(host, "[")
}

func validScheme(s string) bool {
	for i, c := range []byte(strings.ToLower(s)) {
		letter := c >= 'a' && c <= 'z'
		allowed := letter
		if !letter && i > 0 {
			allowed = strings.ContainsRune("0123456789+-.", rune(c))
		}
		if !allowed {
			return false
		}
	}
	return s != ""
}

// impliedPort returns the default port of a scheme, or "".
func impliedPort(scheme string) string {
	switch scheme {
	case "http", "ws":
		return "80"
	case "https", "wss":
		return "443"
	}
	return ""
}

// expected describes the allowed origins for logs.
func (o *origins) expected(r *transport.Request) string {
	var words []string
	if o.byHandler {
		words = append(words, "origins that the handler allows")
	}
	if r.URL != nil && o.own {
		words = append(words, fmt.Sprintf("//%.100s with any scheme and port", r.URL.Hostname()))
	}
	if r.URL != nil && o.conn {
		words = append(words, fmt.Sprintf("%s://%.100s", r.URL.Scheme, r.URL.Host))
	}

	words = append(words, o.exact...)
	for _, p := range o.patterns {
		words = append(words, p.String())
	}
	return strings.Join(words, ", ")
}

// String returns the pattern in the syntax of the option.
func (p pattern) String() string {
	text := "//"
	if p.scheme != "" {
		text = p.scheme + "://"
	}
	if p.wild {
		text += "*."
	}
	text += cmp.Or(bracketed(p.host), "*")
	if p.port != impliedPort(p.scheme) {
		text += ":" + cmp.Or(p.port, "*")
	}
	return text
}
