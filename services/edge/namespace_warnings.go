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

// namespaceWarnings returns the rules of namespaces that do not fit how clients log in.
func (c Config) namespaceWarnings() []conf.Warning {
	logins := map[admit.Connect]bool{}
	for _, m := range c.mounts() {
		logins[m.Connect] = true
	}
	var all []conf.Warning
	if len(c.Effective()) == 0 {
		all = append(all, conf.Warning{Option: "namespaces", Text: "is empty, so clients can join no topic", Fix: "Add a namespace for the topics of your application."})
	}
	for _, n := range c.Effective() {
		w := conf.Warning{Option: fmt.Sprintf("namespace %q", n.Topics)}
		needsLogin := n.Presence.UsesClaims() || n.Bound() || n.Sender != "" && n.Join != namespace.JoinHandler
		switch {
		case needsLogin && !c.Sockets.Enabled() && !logins[admit.ConnectHandler]:
			w.Text = "its rules need the user or the claims of a token, but there are no keys to verify tokens"
			w.Fix = "Set token-keys or token-jwks, or let a connect handler return the user and the claims."
		case logins[admit.ConnectToken] && n.Join == namespace.JoinOpen && !n.Bound() && n.Dialect == namespace.DialectPhoenix:
			w.Text, w.Fix = "join is open, so the claims topics and push of a token restrict nothing, although connect is token", "Set join: token in the namespace."
			if n.CallsHandler() {
				w.Fix = "Set join: handler in the namespace, because its handler is not asked who may read. " +
					"Use join: token only if tokens list the topics of their users."
			}
			w.Minor = len(logins) > 1 // the topics may be meant for the clients of another mount
		default:
			continue
		}
		all = append(all, w)
	}
	return all
}
