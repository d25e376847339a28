package topiclog

import (
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/ring"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

type nearAndFar struct{ Sites }

func (nearAndFar) Shares(site string) bool { return site == "near" }

func TestPublishThatASharedStoreHasLostIsNotAppendedAgain(t *testing.T) {
	s := &store{}
	f := newFleet(Config{Limits: all, Store: s, Sites: nearAndFar{}})
	r, start := f.routers[0], s.log("t").Last()
	for _, site := range []string{"far", "near"} {
		p := message("t", site, 1)
		p.Site, p.Broadcast.Epoch, p.Broadcast.Offset = site, start.Epoch+1, 4
		r.Append(publish.Request{Publish: p, Group: ring.Group("t")})
	}
	f.run(5 * tick)
	equal(t, "the deliveries", strings.Join(r.events, " "), "far near")
	equal(t, "the history", r.after("t", start), "far")
}
