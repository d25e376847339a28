package topiclog

import (
	"slices"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// overtaken is the outcome of a publish that would follow a later one of its site. This refusal is a gap.
func overtaken() publish.Outcome {
	return publish.Outcome{Error: publish.Unavailable, Reason: "the history has a later publish of the same site"}
}

// siteOrder has the latest publish of each other site in one log in memory. A store checks this order
// itself, because several routers can append to its logs.
//
// Such a publish reaches the owner over the bridge, and through each recent owner. These ways differ
// in speed, and a recent owner passes on only what it has received since it became one. So a publish
// can arrive after a later one of its site.
type siteOrder []sitePublish

type sitePublish struct {
	site          string
	epoch, offset uint64 // in the other site; 0 if it has no history
	order         uint64 // see [meshv1.Publish]
}

// advance records a publish that the log has or is going to have. It returns false, and records
// nothing, if the log has a later one of the same site.
func (o *siteOrder) advance(p *meshv1.Publish) bool {
	b := p.GetBroadcast()
	if p.GetSite() == "" {
		return true
	}
	next := sitePublish{p.GetSite(), b.GetEpoch(), b.GetOffset(), p.GetSiteOrder()}
	i := slices.IndexFunc(*o, func(latest sitePublish) bool { return latest.site == next.site })
	switch {
	case i < 0:
		*o = append(*o, next)
	case next.precedes((*o)[i]):
		return false
	default:
		(*o)[i] = next
	}
	return true
}

// precedes compares two publishes of one site. Without a common history, their order on the bridge
// decides. A router of 0.2.0 does not pass that on.
func (p sitePublish) precedes(other sitePublish) bool {
	if p.epoch == other.epoch && p.epoch != 0 {
		return p.offset < other.offset
	}
	return p.order != 0 && p.order < other.order
}
