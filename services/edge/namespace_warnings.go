package edge

import (
	"fmt"
	"slices"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
)

// Warnings returns the settings that are risky or have no effect.
func (c Config) Warnings() []conf.Warning {
	return slices.Concat(c.unusedOptions(), c.mountWarnings(), c.namespaceWarnings())
}

// namespaceWarnings returns the namespaces that admit nobody, or identify nobody.
func (c Config) namespaceWarnings() []conf.Warning {
	if len(c.Effective()) == 0 {
		return []conf.Warning{{Option: "namespaces", Text: "is empty, so clients can join no topic", Fix: "Add a namespace for the topics of your application."}}
	}

	callsHandler := func(m Mount) bool { return m.Connect == admit.ConnectHandler }
	if c.Sockets.Enabled() || slices.ContainsFunc(c.mounts(), callsHandler) {
		return nil
	}

	var all []conf.Warning
	for _, n := range c.Effective() {
		senderNeedsLogin := n.Sender != "" && n.Join != namespace.JoinHandler
		if n.Presence.UsesClaims() || n.Bound() || senderNeedsLogin {
			all = append(all, conf.Warning{
				Option: fmt.Sprintf("namespace %q", n.Topics),
				Text:   "its rules need the user or the claims of a token, but there are no keys to verify tokens",
				Fix:    "Set token-secrets, token-keys or token-jwks, or let a connect handler return the user and the claims.",
			})
		}
	}
	return all
}
