// Package handleraddr reads the addresses of handlers, and finds those at which no handler can be
// reached.
package handleraddr

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/namespace"
)

// Security says whether the connection to a gRPC handler uses TLS.
type Security int

// The choices of an address.
const (
	ByOption  Security = iota // with TLS if handler-tls-ca is set
	Plaintext                 // grpc://
	TLS                       // grpcs://
)

// GRPC returns the target for gRPC's resolvers, and what the address says about TLS.
func GRPC(address string) (target string, _ Security) {
	scheme, rest, found := strings.Cut(address, "://")
	if !found {
		return address, ByOption
	}
	target = "dns:///" + strings.TrimSuffix(rest, "/")
	switch strings.ToLower(scheme) {
	case "grpc":
		return target, Plaintext
	case "grpcs":
		return target, TLS
	default:
		return address, ByOption
	}
}

// Use is an option that names a handler.
type Use struct{ Option, Address string }

// Uses returns the options of s that name a handler.
func Uses(s namespace.Settings) (all []Use) {
	add := func(option, address string) {
		if address != "" {
			all = append(all, Use{option, address})
		}
	}

	for _, n := range s.Namespaces {
		add(fmt.Sprintf("namespace %q: handler", n.Topics), n.Handler)
	}
	add("connect-handler", s.ConnectHandler)
	add("events-handler", s.EventsHandler)
	return all
}

const forms = "Use grpc://HOST:PORT for gRPC, grpcs://HOST:PORT for gRPC with TLS, " +
	"or a URL such as https://app.example/skein."

// Warnings describes the addresses of valid settings that cannot work. They do not prevent a start,
// because the other namespaces work.
func Warnings(s namespace.Settings) (all []conf.Warning) {
	for _, use := range Uses(s) {
		if problem := problemOf(use.Address); problem != "" {
			effect := "every call of this handler fails"
			if problem == onlyPort {
				effect = "each router calls its own machine"
			}
			text := fmt.Sprintf("%q %s, so %s", conf.Redact(use.Address), problem, effect)
			all = append(all, conf.Warning{Option: use.Option, Text: text, Fix: forms})
		}
	}
	return all
}

// Check returns the [Warnings] as an error.
func Check(s namespace.Settings) error {
	var all []error
	for _, w := range Warnings(s) {
		all = append(all, fmt.Errorf("%s: %s. %s", w.Option, w.Text, w.Fix))
	}
	return errors.Join(all...)
}

// problemOf returns why an address cannot work, or "". Like gRPC, it reads an address whose scheme
// has no resolver as a host and a port.
func problemOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		target, _ := GRPC(address)
		endpoint, err := url.PathUnescape(strings.TrimPrefix(target, "dns:///"))
		if err != nil {
			return "has a % that must be written as %25, as in [fe80::1%25eth0]:50051"
		}
		return endpointProblem(endpoint)
	}

	// Without slashes, package url reads chat:50051 as the scheme "chat" with the opaque part "50051". So an unknown
	// scheme is really a host, unless what follows its colon cannot be a port.
	endpoint := strings.TrimPrefix(u.Path+u.Opaque, "/")
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	isGRPC := u.Scheme == "grpc" || u.Scheme == "grpcs"
	secondColon := strings.Contains(u.Opaque, ":") && !strings.Contains(u.Opaque, ",")
	noPortFollows := u.Opaque == "" || secondColon
	switch {
	case isHTTP && u.Host != "":
		if u.Port() == "" {
			return ""
		}
		return portProblem(u.Port())
	case isGRPC && u.Opaque == "":
		return schemeProblem(u)
	case u.Scheme == "dns" || u.Scheme == "passthrough":
		return resolverProblem(u, endpoint)
	case u.Scheme == "unix" || u.Scheme == "unix-abstract":
		if u.Host != "" || endpoint == "" {
			return "names no socket; an absolute path has three slashes, as in unix:///run/chat.sock"
		}
		return ""
	case u.Scheme == "xds":
		if endpoint == "" {
			return "names no service; the name follows three slashes, as in xds:///chat"
		}
		return ""
	case u.Scheme != "" && noPortFollows:
		return schemeOrPortProblem(address, u)
	default:
		return endpointProblem(address)
	}
}

// onlyPort is a problem that an empty variable in a template usually causes. gRPC takes localhost for the host.
const onlyPort = "has no host before its port"

// schemeProblem checks an address with grpc:// or grpcs://.
func schemeProblem(u *url.URL) string {
	switch {
	case u.User != nil:
		return "has credentials, which gRPC takes from handler-headers"
	case u.Host == "":
		return "has no host after its two slashes"
	case u.Hostname() == "":
		return onlyPort
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return "has a path, which gRPC does not use"
	case u.Port() == "" && u.Scheme == "grpc":
		return "has no port"
	}
	return endpointProblem(u.Host)
}

// resolverProblem checks an address with dns: or passthrough:.
func resolverProblem(u *url.URL, endpoint string) string {
	_, err := strconv.Atoi(u.Opaque)
	switch {
	case endpoint == "":
		return "names no handler; its host follows three slashes, as in " + u.Scheme + ":///chat:50051"
	case err == nil: // as in dns:50051
		return "has a host that gRPC reads as the scheme " + u.Scheme
	}
	return endpointProblem(endpoint)
}

// schemeOrPortProblem checks an address that has more than a host and a port after a colon, or nothing.
func schemeOrPortProblem(address string, u *url.URL) string {
	switch {
	case net.ParseIP(address) != nil:
		return endpointProblem(address)
	case strings.EqualFold(address, u.Scheme+":"):
		return "has no port"
	}
	return "has the unknown scheme " + u.Scheme
}

var hostName = regexp.MustCompile(`^[\pL\w.-]*$`)

// endpointProblem checks HOST:PORT. gRPC's default port is 443.
func endpointProblem(endpoint string) string {
	host, port, err := net.SplitHostPort(endpoint)
	if err != nil {
		host, port, err = net.SplitHostPort(endpoint + ":443")
	}

	switch {
	case strings.ContainsAny(endpoint, ",;"):
		return "lists several hosts instead of one name with the addresses of all instances"
	case err != nil:
		return "is no host with a port; an IPv6 address needs brackets, as in [fd00::1]:50051"
	case isPort(endpoint):
		return "has a number instead of a host"
	case !hostName.MatchString(host) && !isIP(host):
		return "has an invalid host"
	}
	return portProblem(port)
}

// isIP accepts a zone after the address, unless it would end the path of gRPC's target.
func isIP(host string) bool {
	ip, zone, _ := strings.Cut(host, "%")
	return net.ParseIP(ip) != nil && !strings.ContainsAny(zone, "/?#")
}

func isPort(text string) bool {
	_, err := strconv.ParseUint(text, 10, 16)
	return err == nil
}

// portProblem accepts the names of ports too, as the net package does.
func portProblem(port string) string {
	if number, err := net.LookupPort("tcp", port); err != nil || number == 0 { //nolint:noctx // it reads a local file
		return "has no port from 1 to 65535"
	}
	return ""
}
