package topiclog

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// bypass protects the logs of peers with other rules, as during a rollback. A message that this
// router orders is missing in the log that such a peer would continue as the next owner.
type bypass struct {
	c        *Config
	peers    []string // with other rules
	reported [ring.Groups]map[string]bool
	since    time.Time // when reported was empty
}

// forget makes the next message of each topic cause a report.
func (b *bypass) forget(now time.Time) {
	clear(b.reported[:])
	b.peers, b.since = nil, now
	for id, p := range b.c.Peers {
		if rules := p.Hello.GetHistories(); rules != nil && !proto.Equal(rules, b.c.Rules) {
			b.peers = append(b.peers, id)
		}
	}
}

// report notifies the peers whose log cannot have r. logged is true if this router appends it.
func (b *bypass) report(r publish.Request, logged bool) {
	if len(b.peers) == 0 || r.GetBroadcast().GetSkipHistory() || b.reported[r.Group][r.Topic()] {
		return
	}
	set(&b.reported[r.Group], r.Topic(), true)
	for _, id := range b.peers {
		if !logged || b.c.Peers[id].Hello.GetHistories().GetStored() != (b.c.Store != nil) {
			b.c.note(id, &meshv1.HistoryNote{Topic: r.Topic(), Note: &meshv1.HistoryNote_Bypassed{Bypassed: true}})
		}
	}
}

func (c *Config) note(to string, n *meshv1.HistoryNote) {
	c.Peers.Send(to, &meshv1.PeerRequest{HistoryNotes: []*meshv1.HistoryNote{n}})
}

// set sets a value of a map, which may be nil.
func set[V any](m *map[string]V, key string, v V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = v
}
