package bench

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// endpoint is where the clients of one edge connect.
type endpoint struct {
	address      string // HOST:PORT
	resolved     netip.AddrPort
	host, origin string      // headers
	path         string      // with parameters
	tls          *tls.Config // nil without TLS
}

// defaultPath is the WebSocket endpoint of the default mount.
const defaultPath = "/socket/websocket"

// errEndpoint does not repeat the value, because a URL can contain a token.
var errEndpoint = errors.New("give HOST:PORT, or a URL such as wss://chat.example.com/socket")

// endpoint reads one value of the option edge.
func (c *Common) endpoint(edge string) (*endpoint, error) {
	if !strings.Contains(edge, "://") {
		return &endpoint{address: edge, host: edge, origin: "http://" + edge, path: c.pathOf(&url.URL{})}, nil
	}

	u, err := url.Parse(edge)
	if err != nil || u.Hostname() == "" {
		return nil, errEndpoint
	}

	e := &endpoint{host: u.Host, path: c.pathOf(u)}
	switch u.Scheme {
	case "ws", "http":
		e.address = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80"))
		e.origin = "http://" + u.Host
	case "wss", "https":
		e.address = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
		e.origin = "https://" + u.Host
		e.tls = c.tlsFor(u.Hostname())
	default:
		return nil, errEndpoint
	}
	return e, nil
}

// pathOf prefers the path of the URL to the option path, and has the parameters of both.
func (c *Common) pathOf(u *url.URL) string {
	path, query, _ := strings.Cut(c.Path, "?")
	path = cmp.Or(path, defaultPath)
	if own := strings.TrimSuffix(u.EscapedPath(), "/"); own != "" {
		path = strings.TrimSuffix(own, "/websocket") + "/websocket" // like phoenix.js
	}

	queries := slices.DeleteFunc([]string{u.RawQuery, query}, func(q string) bool { return q == "" })
	if len(queries) == 0 {
		return path
	}
	return path + "?" + strings.Join(queries, "&")
}

func (c *Common) tlsFor(host string) *tls.Config {
	config := cmp.Or(c.tls.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
	if config.ServerName == "" || net.ParseIP(host) == nil {
		config.ServerName = host
	}
	config.InsecureSkipVerify = c.SkipVerify
	return config
}
