package admit

import (
	"cmp"
	"slices"

	"github.com/skein-mesh/skein/internal/conf"
)

// Connect is the condition for a connection.
type Connect string

// Conditions for a connection.
const (
	ConnectOpen    Connect = "open"    // no condition
	ConnectToken   Connect = "token"   // a valid token
	ConnectHandler Connect = "handler" // the handler accepts the client
)

// Config configures the authorizer of one mount.
type Config struct {
	CheckOrigin       []string `conf:"check-origin" usage:"allowed origins of web pages: own allows the host of the request (localhost and 127.0.0.1 are the same), conn also requires its scheme and port, off allows all, handler calls the backend, or a list such as https://example.com,//*.example.org,http://localhost:*,moz-extension://*,file://"`
	Connect           Connect  `conf:"connect" stated:"true" usage:"condition for connections: open accepts all clients, token requires a valid token, handler calls the backend. It is required if there are token keys or a connect handler"`
	ConnectCookies    []string `conf:"connect-cookies" usage:"cookies of the client that the connect handler receives, by name or as a prefix with *, such as sessionid; check-origin must then be a list, conn or handler"`
	ConnectHeaders    []string `conf:"connect-headers" usage:"headers of the client that the connect handler receives, such as authorization,accept-language"`
	TokenParam        string   `conf:"token-param" usage:"name of the URL parameter with the client's token; the authToken of phoenix.js has priority, and without both, the header Authorization: Bearer applies"`
	ExplainRejections bool     `conf:"explain-rejections" usage:"give clients without a valid token, or rejected by the handler, a socket on which every join fails with the reason; otherwise they get status 403 as from Phoenix, and phoenix.js in a browser cannot read the reason"`
}

// SetDefaults sets empty fields to their defaults.
func (c *Config) SetDefaults() {
	if len(c.CheckOrigin) == 0 {
		c.CheckOrigin = []string{originOwn}
	}
	c.Connect = cmp.Or(c.Connect, ConnectOpen)
	c.TokenParam = cmp.Or(c.TokenParam, "token")
}

// Validate reports all errors in c.
func (c *Config) Validate() error {
	_, err := parseOrigins(c.CheckOrigin)
	p := conf.Problems{err}
	p.Check(slices.Contains([]Connect{ConnectOpen, ConnectToken, ConnectHandler}, c.Connect),
		"connect: %q is none of open, token and handler", c.Connect)
	p.Check(c.TokenParam != "", "token-param: a name is required")
	c.validateForwarding(&p)
	return p.Err()
}

// CallsHandler reports whether a backend decides about connections or origins.
func (c *Config) CallsHandler() bool {
	return c.Connect == ConnectHandler || c.origins().byHandler
}

// origins returns the valid part of check-origin.
func (c *Config) origins() *origins {
	parsed, _ := parseOrigins(c.CheckOrigin) // Validate reports the errors
	return parsed
}
