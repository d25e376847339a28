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
	recent, earlier map[source]channel.Position
	since           time.Time // when recent began
}

type source struct{ site, topic string }

// overtaken reports whether a later publish of the same site has arrived before p.
func (o *positions) overtaken(p *meshv1.Publish, now time.Time) bool {
	b := p.GetBroadcast()
	if b.GetEpoch() == 0 {
		return false
	}
	if now.Sub(o.since) > orderTime {
		*o = positions{map[source]channel.Position{}, o.recent, now}
	}
	from := source{p.GetSite(), b.GetTopic()}
	latest, ok := o.recent[from]
	if !ok {
		latest = o.earlier[from]
	}
	if latest.Epoch == b.GetEpoch() && latest.Offset > b.GetOffset() {
		return true
	}
	o.recent[from] = channel.Position{Epoch: b.GetEpoch(), Offset: b.GetOffset()}
	return false
}
