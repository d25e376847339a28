package sites

import (
	"fmt"

	"github.com/skein-mesh/skein/internal/checks"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// Findings describes the mistakes that the doctor of one site cannot see in its own processes. They are notes,
// because a site may be set up or changed before the others.
func (s *Sites) Findings() (all []*adminv1.Finding) {
	if s.Alone() {
		all = append(all, checks.UnevenOptions.Finding(checks.Details{
			Subject: "bridge", Text: "the bridge works, but no other site uses it",
			Meaning: "Messages and online users stay in this site.",
			Advice:  "If another site is running, give all sites the same bridge and the same redis-fleet.",
		}))
	}

	for _, site := range s.WithOtherRules() {
		all = append(all, checks.UnevenOptions.Finding(checks.Details{
			Subject: "namespaces of " + site,
			Text:    fmt.Sprintf("the routers of site %q have other namespaces than those of this site", site),
			Meaning: "All sites share the topics, so a topic is only as private as in the weakest site. " +
				"Clients can resume only in the sites that give it a history.",
			Advice: "Give all sites the same namespaces. Only handlers, sizes and times may differ.",
		}))
	}
	return all
}
