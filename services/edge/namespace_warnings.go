package edge

import (
	"fmt"
	"slices"

	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/services/edge/admit"
)

// Warnings returns the settings that are risky or have no effect.
func (c Config) Warnings() []conf.Warning {
	return slices.Concat(c.unusedOptions(), c.optionalTokens(), c.mountWarnings(), c.namespaceWarnings())
}

const readableByAll = "every user can read these topics, because the handler is not called for joins"

// namespaceWarnings returns the rules of namespaces that do not fit how clients log in.
func (c Config) namespaceWarnings() []conf.Warning {
	logins := map[admit.Connect]bool{}
	for _, m := range c.mounts() {
		logins[m.Connect] = true
	}
	// Sockets.Enabled reports whether there are keys to verify tokens. An app that has keys and a connect handler may
	// have switched from connect: token in order to check bans, so its topics may still be private.
	tokensAndHandler := logins[admit.ConnectHandler] && c.Sockets.Enabled()

	var all []conf.Warning
	if len(c.Effective()) == 0 {
		all = append(all, conf.Warning{Option: "namespaces", Text: "is empty, so clients can join no topic", Fix: "Add a namespace for the topics of your application."})
	}

	for _, n := range c.Effective() {
		w := conf.Warning{Option: fmt.Sprintf("namespace %q", n.Topics)}
		senderNeedsLogin := n.Sender != "" && n.Join != namespace.JoinHandler
		needsLogin := n.Presence.UsesClaims() || n.Bound() || senderNeedsLogin
		switch {
		case needsLogin && !c.Sockets.Enabled() && !logins[admit.ConnectHandler]:
			w.Text = "its rules need the user or the claims of a token, but there are no keys to verify tokens"
			w.Fix = "Set token-keys or token-jwks, or let a connect handler return the user and the claims."
		case logins[admit.ConnectToken] && n.Join == namespace.JoinOpen && !n.Bound() && n.Dialect == namespace.DialectPhoenix:
			// Clients need a token to connect, but can then join any of these topics. That does not hold for topics
			// that are bound to claims, or for the private channels of Supabase.
			w.Text = "join is open, so the claims topics and push of a token restrict nothing, although connect is token"
			w.Fix = "Set join: token in the namespace."
			if n.CallsHandler() {
				w.Text = readableByAll
				w.Fix = "Set join: handler in the namespace. " +
					"Set join: token instead if the topics are for all users, or if tokens list them."
			}
			w.Minor = len(logins) > 1 // the topics may be meant for the clients of another mount
		case tokensAndHandler && n.OpenByDefault() && n.Dialect == namespace.DialectPhoenix:
			w.Text = readableByAll
			w.Fix = "Set join: handler in the namespace. Set join: open instead if the topics are for all users."
			w.Omitted = true
		default:
			continue
		}
		all = append(all, w)
	}
	return all
}
