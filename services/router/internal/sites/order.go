package sites

import (
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// orderTime is the minimum time for which the latest position of a topic is known.
const orderTime = 30 * time.Second

// positions has the latest position that each site has sent for a topic. The previous owner of
// a topic can reach the bridge later than the next one.
type positions struct {
	recent, earlier map[source]arrival
	since           time.Time // when recent began
}

type source struct{ site, topic string }

type arrival struct {
	channel.Position
	sender    string
	published uint64 // the latest time of all publishes so far
	order     uint64 // see [meshv1.Publish]
}

// follows reports whether a was ordered after b. Different histories have no common order, so the
// clocks of the site decide, unless one router has sent both.
func (a arrival) follows(b arrival) bool {
	if a.Epoch == b.Epoch && a.Epoch != 0 {
		return a.Offset > b.Offset
	}
	return a.sender != b.sender && a.published > b.published
}

// admit returns false if a later publish of the same site has arrived before p. Otherwise it marks the
// place of p in this order, which its history checks again. All routers receive the same order.
func (o *positions) admit(p *meshv1.Publish, in *meshv1.SiteMessage, now time.Time) bool {
	b := p.GetBroadcast()
	if now.Sub(o.since) > orderTime {
		*o = positions{map[source]arrival{}, o.recent, now}
	}

	from := source{p.GetSite(), b.GetTopic()}
	latest, ok := o.recent[from]
	if !ok {
		latest = o.earlier[from]
	}

	next := arrival{channel.Position{Epoch: b.GetEpoch(), Offset: b.GetOffset()}, in.GetSender(), b.GetPublishedUs(), max(in.GetSentUs(), latest.order+1)}
	if latest.follows(next) {
		return false
	}

	next.published = max(next.published, latest.published)
	o.recent[from] = next
	p.SiteOrder = next.order
	return true
}
