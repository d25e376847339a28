package admit

import (
	"regexp"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

var (
	headerName = regexp.MustCompile(`^[\w.-]+$`)
	cookieName = regexp.MustCompile(`^[^\s=;*]+\*?$`)
	// A client must not set the headers that describe the router's own request.
	reservedHeader = regexp.MustCompile(`(?i)^(host|accept|accept-encoding|connection|keep-alive|expect|te|trailer|transfer-encoding|upgrade|` +
		`trace(parent|state)|(content|webhook|proxy|sec-websocket)-.*)$`)
)

// validateForwarding checks the cookies and headers that the connect handler receives.
func (c *Config) validateForwarding(p *conf.Problems) {
	for _, name := range c.ConnectCookies {
		p.Check(cookieName.MatchString(name),
			"connect-cookies: %q is neither the name of a cookie nor a prefix followed by *", name)
	}
	for _, name := range c.ConnectHeaders {
		p.Check(headerName.MatchString(name), "connect-headers: %q is not the name of a header", name)
		p.Check(!strings.EqualFold(name, "cookie"),
			"connect-headers: %q is not allowed; name the cookies in connect-cookies", name)
		p.Check(!reservedHeader.MatchString(name),
			"connect-headers: %q cannot be forwarded, because it would change the request to the handler", name)
	}
}

// ExposesCookies reports whether a web page that nobody has named could connect with the cookies of its visitor. The
// keyword own admits every scheme and port of a host, and browsers send the cookies from those pages too.
func (c *Config) ExposesCookies() bool {
	if c.Connect != ConnectHandler || len(c.ConnectCookies) == 0 {
		return false
	}

	allowed := c.origins()
	return allowed.all || allowed.own
}

// forwarded returns a copy of r with the cookies and headers for the connect handler.
func (c *Config) forwarded(r *transport.Request) *transport.Request {
	chosen := *r
	chosen.Cookies, chosen.Forwarded = map[string]string{}, map[string]string{}
	for _, name := range c.ConnectHeaders {
		if values := r.AllHeaders.Values(name); len(values) > 0 {
			chosen.Forwarded[strings.ToLower(name)] = strings.ToValidUTF8(strings.Join(values, ", "), "\ufffd")
		}
	}

	// The parser of net/http drops values that browsers send and frameworks read, such as JSON.
	line := strings.ToValidUTF8(strings.Join(r.AllHeaders.Values("Cookie"), ";"), "\ufffd")
	for pair := range strings.SplitSeq(line, ";") {
		name, value, ok := strings.Cut(strings.Trim(pair, " \t"), "=")
		if _, repeated := chosen.Cookies[name]; ok && !repeated && c.forwardsCookie(name) {
			chosen.Cookies[name] = value
		}
	}
	return &chosen
}

func (c *Config) forwardsCookie(name string) bool {
	return slices.ContainsFunc(c.ConnectCookies, func(pattern string) bool {
		prefix, wild := strings.CutSuffix(pattern, "*")
		hasPrefix := wild && strings.HasPrefix(name, prefix)
		return name == pattern || hasPrefix
	})
}
