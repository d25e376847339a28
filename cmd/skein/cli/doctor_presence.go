package cli

import (
	"strings"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/topicrules"
	"github.com/skein-mesh/skein/pkg/doctor"
)

// openPresence finds presence instances without API keys, while routers have some. With TLS, such an instance still
// demands a certificate.
func openPresence(f doctor.Fleet, withTLS bool) []doctor.Finding {
	var open []string
	protected := false
	for _, r := range f.Rules {
		switch needsKey := topicrules.Read(r.Digests).NeedsAPIKey(); {
		case r.Service == "router":
			protected = protected || needsKey
		case r.Service == "presence" && !needsKey:
			open = append(open, r.ID)
		}
	}
	if withTLS || !protected || len(open) == 0 {
		return nil
	}
	ids := strings.Join(open, ", ")
	return []doctor.Finding{doctor.FindingOf(checks.WeakerRules.Finding(checks.Details{
		Subject: ids,
		Text:    "routers have API keys, but callers of " + ids + " need none (api_keys)",
		Meaning: "Anybody who can connect to these presence instances can drain edges, and list the online users.",
		Advice:  "Give them the api_keys of the routers, usually with the same --config file.",
	}))}
}
