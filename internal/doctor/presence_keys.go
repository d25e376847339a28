package doctor

import (
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/checks"
)

// access is what a call has shown about the protection of a member.
type access struct {
	tls     bool
	refused bool // for lack of a valid API key
}

func accessOf(called peer.Peer, err error) access {
	_, tls := called.AuthInfo.(credentials.TLSInfo)
	return access{tls: tls, refused: status.Code(err) == codes.Unauthenticated}
}

// openPresence finds presence instances without API keys, while routers have some. With TLS, such an instance still
// demands a certificate.
func openPresence(f Fleet) []Finding {
	var open []string
	// Such an instance cannot read the rules of the routers for its dashboard, but they refuse its calls.
	protected := slices.ContainsFunc(f.Routers, func(r Member) bool { return r.access.refused })
	withTLS := slices.ContainsFunc(f.members(), func(m Member) bool { return m.access.tls })
	for _, r := range f.Rules {
		switch needsKey := r.hasElements("api_keys"); {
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
	return []Finding{newFinding(
		checks.WeakerRules, ids, "routers have API keys, but callers of "+ids+" need none (api_keys)",
		"Anybody who can connect to these presence instances can drain edges, and list the online users.",
		"Give them the api_keys of the routers, usually with the same --config file.",
	)}
}
