package topiclog

import (
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// of returns the publish of another site to the topic "t".
func (p sitePublish) of(event string) *meshv1.Publish {
	m := message("t", event, 1)
	m.Site, m.Broadcast.Epoch, m.Broadcast.Offset, m.SiteOrder = p.site, p.epoch, p.offset, p.order
	return m
}

func (r *router) fromSite(p *meshv1.Publish) (refused bool) {
	r.Append(publish.Request{Publish: p, Group: ring.Group("t")})
	return r.outcome.Error != publish.Accepted
}

func TestPublishOfAnotherSiteIsRefusedAfterALaterOne(t *testing.T) {
	for name, c := range map[string]struct {
		first   uint64 // its epoch
		second  sitePublish
		refused bool
	}{
		"the next position":              {1, sitePublish{"west", 1, 6, 100}, false},
		"an earlier position":            {1, sitePublish{"west", 1, 4, 100}, true},
		"a later position, stamped soon": {1, sitePublish{"west", 1, 6, 99}, false},
		"the next history":               {1, sitePublish{"west", 2, 1, 101}, false},
		"the previous history":           {1, sitePublish{"west", 2, 9, 99}, true},
		"another site":                   {1, sitePublish{"north", 1, 4, 99}, false},
		"later without a position":       {0, sitePublish{"west", 0, 0, 101}, false},
		"earlier without a position":     {0, sitePublish{"west", 0, 5, 99}, true},
		"earlier, before the history":    {1, sitePublish{"west", 0, 0, 99}, true},
		"an unknown order":               {1, sitePublish{"west", 2, 1, 0}, false},
	} {
		r := newFleet(Config{Limits: all}).routers[0]
		r.fromSite(sitePublish{"west", c.first, 5, 100}.of("first"))
		equal(t, name+": refused", r.fromSite(c.second.of("second")), c.refused)
		equal(t, name+": delivered", strings.Join(r.events, " ") == "first second", !c.refused)
	}
}

// received is a bridge that has received some publishes.
type received struct {
	Sites

	publishes []*meshv1.Publish
}

func (received) Complete(string) bool                     { return true }
func (r received) Adopt(string) ([]*meshv1.Publish, bool) { return r.publishes, true }

func TestLogThatHasMovedKnowsTheOrderOfOtherSites(t *testing.T) {
	a, b, c := sitePublish{"west", 1, 1, 0}.of("a"), sitePublish{"west", 1, 2, 0}.of("b"), sitePublish{"west", 1, 3, 0}.of("c")
	bridge := received{publishes: []*meshv1.Publish{a, b, c}}
	f := newFleet(Config{Limits: all, Sites: bridge}, Config{Limits: all, Sites: bridge})
	f.routers[0].fromSite(a)
	f.routers[0].fromSite(c)
	next := f.moveTo(1)
	f.run(10 * tick)
	equal(t, "a repetition is refused", next.fromSite(a), false)
	equal(t, "the late publish is refused", next.fromSite(b), true)
	equal(t, "deliveries", len(next.events), 0)
}
