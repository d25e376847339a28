package handlers

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

// Validate reports an invalid secret or header, or else all errors in the settings.
func (c Config) Validate() error {
	if _, err := c.secrets(); err != nil {
		return err
	}
	if _, err := c.headers(); err != nil {
		return err
	}
	return errors.Join(c.Settings.Validate(), c.validateCalls())
}

// calls returns the limit of each configured target, or 0 if none is stated.
func (c Config) calls() map[string]int {
	calls := map[string]int{}
	for target := range c.uses() {
		calls[target] = c.Calls
	}
	for _, n := range c.Namespaces {
		if n.CallsHandler() && n.HandlerCalls != 0 {
			calls[n.Handler] = n.HandlerCalls
		}
	}
	return calls
}

// validateCalls demands a limit for each handler. No default would do: one that suits a large app lets every burst
// stall a small one, and one that suits a small app refuses the calls of a large one.
func (c Config) validateCalls() error {
	if c.Calls < 0 {
		return fmt.Errorf("handler-calls: must be at least 1, got %d", c.Calls)
	}

	var unlimited []string
	for target, calls := range c.calls() {
		if calls == 0 {
			unlimited = append(unlimited, conf.Redact(target))
		}
	}
	if len(unlimited) == 0 {
		return nil
	}

	slices.Sort(unlimited)
	return fmt.Errorf("handler-calls is missing: Skein must know how many calls it may have open at %s. "+
		"Take the number of requests that your app serves at once: workers times threads for Gunicorn and Puma, "+
		"pm.max_children for PHP-FPM, or the size of the database pool for Node and Go. Add up all instances, "+
		"divide by the number of routers, and add a line such as `handler_calls: 8`", strings.Join(unlimited, " and "))
}

func (c Config) secrets() (webhook.Secrets, error) {
	keys, err := webhook.ParseSecrets(c.Secrets)
	if err != nil {
		return nil, fmt.Errorf("handler-secret: %w", err)
	}
	return keys, nil
}

// allSecrets returns the secrets of the option, followed by those of the secret file.
func (c Config) allSecrets() (webhook.Secrets, error) {
	given, err := c.secrets()
	if err != nil || c.SecretFile == "" {
		return given, err
	}

	lines, err := keyfile.Lines(c.SecretFile)
	if err != nil {
		return nil, fmt.Errorf("handler-secret-file: %w", err)
	}
	read, err := webhook.ParseSecrets([]string{strings.Join(lines, "\n")})
	if err != nil {
		return nil, fmt.Errorf("handler-secret-file: %s: %w", c.SecretFile, err)
	}
	return append(given, read...), nil
}

// The uses of a target that are no namespace.
const (
	usedForSockets = "new sockets"
	usedForEvents  = "events"
)

// uses returns, for each configured target, the topic patterns and the other purposes that it serves.
func (c Config) uses() map[string][]string {
	uses := map[string][]string{c.ConnectHandler: {usedForSockets}}
	for _, n := range c.Namespaces {
		uses[n.Handler] = append(uses[n.Handler], n.Topics)
	}
	uses[c.EventsHandler] = append(uses[c.EventsHandler], usedForEvents)
	delete(uses, "")
	return uses
}

// Unprotected returns warnings about requests to HTTP handlers. withCA reports whether
// handler-tls-ca is set.
func (c Config) Unprotected(withCA bool) []conf.Warning {
	var anyURL, remote, plain bool
	for target := range c.uses() {
		if u, ok := httpURL(target); ok {
			anyURL = true
			plain = plain || u.Scheme == "http"
			remote = remote || !hostcheck.Loopback(net.JoinHostPort(u.Hostname(), ""))
		}
	}

	var all []conf.Warning
	signs := len(c.Secrets) > 0 || c.SecretFile != ""
	warn := func(applies bool, option, text, fix string) {
		if applies {
			all = append(all, conf.Warning{Option: option, Text: text, Fix: fix})
		}
	}

	warn(remote && !signs, "handler-secret", "it is empty, so HTTP handlers cannot distinguish Skein from other callers",
		"Set it, and verify the signatures in the backend.")
	warn(!anyURL && signs, "handler-secret", "it signs only HTTP requests, and no handler is a URL",
		"Remove it, and protect gRPC handlers with grpcs:// and handler-tls-ca.")
	warn(plain && withCA, "handler-tls-ca", "handlers with http:// are called without TLS", "Use https://.")
	return all
}

// httpURL parses a target, and reports whether it is called over HTTP.
func httpURL(target string) (*url.URL, bool) {
	u, err := url.Parse(target)
	if err != nil || u.Host == "" {
		return u, false
	}
	return u, u.Scheme == "http" || u.Scheme == "https"
}
