package sites_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/ring"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/sites"
)

// router is the router "me" of the site "eu". It records what happens to the topic "t".
type router struct {
	*sites.Sites

	peers                   []cluster.Member
	ready, owns, storeFails atomic.Bool
	fence                   atomic.Pointer[meshv1.SiteFence] // the latest one that was sent

	mu     sync.Mutex
	events []string
}

func start(t *testing.T, stored bool, peers ...string) *router {
	t.Helper()
	r := &router{}
	for _, id := range peers {
		r.peers = append(r.peers, cluster.Member{ID: id, Role: cluster.RoleRouter, State: cluster.StateReady})
	}
	c := sites.Config{Site: "eu", Members: r, Bridge: r, Router: r, Log: slog.New(slog.DiscardHandler), HasHistory: func(string) bool { return true }}
	c.Rules = func() string { return "ours" }
	if stored {
		c.Store = r
	}
	r.Sites = sites.New(c)
	go r.Run(t.Context())
	r.Subscribed(0)
	return r
}

func (r *router) Self() cluster.Member {
	if r.ready.Load() {
		return cluster.Member{ID: "me", Role: cluster.RoleRouter, State: cluster.StateReady}
	}
	return cluster.Member{ID: "me", Role: cluster.RoleRouter, State: cluster.StateJoining}
}

func (r *router) Members() []cluster.Member      { return append([]cluster.Member{r.Self()}, r.peers...) }
func (r *router) Send(_ int, i *meshv1.SiteItem) { r.record(string(i.GetPublish().GetKey())) }
func (r *router) SendLoss(int)                   { r.record("loss") }
func (r *router) SendFence(f *meshv1.SiteFence)  { r.fence.Store(f) }
func (r *router) Drop(string)                    { r.record("drop") }
func (r *router) Yield()                         {}
func (r *router) Problem() string                { return "" }
func (r *router) Warn(f *adminv1.Finding)        { r.record(f.GetCheck()) }
func (r *router) OwnedLately(string) bool        { return r.owns.Load() }
func (r *router) Order(p *meshv1.Publish)        { r.record(string(p.GetKey())) }
func (r *router) Identity() string               { return "ours" }

func (r *router) SiteInterrupted(group int) {
	if group == ring.Group("t") {
		r.record("gap")
	}
}

func (r *router) Invalidate(_ context.Context, match func(string) bool) error {
	if r.storeFails.Load() {
		return errors.New("down")
	}
	if match("t") {
		r.record("invalidated")
	}
	return nil
}

func (r *router) record(event string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, event)
}

// expect compares the events since the last call, after some seconds.
func (r *router) expect(t *testing.T, seconds int, want string) {
	t.Helper()
	time.Sleep(time.Duration(seconds) * time.Second) // virtual time
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := strings.Join(r.events, " "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	r.events = nil
}

func (r *router) hear(site, id string, status *meshv1.SiteStatus) {
	status.Routers = append(status.Routers, id+"/0")
	r.ReceiveStatus(&meshv1.SiteMessage{Site: site, Sender: id + "/0", Status: status, SentUs: uint64(time.Now().UnixMicro())})
}

func (r *router) receive(key string, payload []byte) {
	p := &meshv1.Publish{Broadcast: &meshv1.Broadcast{Topic: "t", Payload: payload}, Key: []byte(key)}
	r.Receive(&meshv1.SiteMessage{Site: "us", Items: []*meshv1.SiteItem{{Item: &meshv1.SiteItem_Publish{Publish: p}}}})
}

func TestEndsOfSenders(t *testing.T) {
	type step struct {
		site, id string
		status   *meshv1.SiteStatus
		seconds  int
		want     string
	}
	alive := func(others ...string) *meshv1.SiteStatus { return &meshv1.SiteStatus{Routers: others} }
	ended := func() *meshv1.SiteStatus { return &meshv1.SiteStatus{Ended: true} }
	awaits := func(unresponsive bool) *meshv1.SiteStatus {
		return &meshv1.SiteStatus{Ended: true, Senders: []*meshv1.SiteSender{{Site: "us", Sender: "a/0", Unresponsive: unresponsive}}}
	}
	for name, steps := range map[string][]step{
		"planned restart":       {{"us", "a", alive(), 1, ""}, {"us", "a", ended(), 60, ""}, {"us", "b", alive(), 1, ""}},
		"crash":                 {{"us", "a", alive(), 3, ""}, {"us", "b", alive(), 3, "gap"}, {"us", "b", alive(), 3, ""}},
		"crash in the own site": {{"eu", "a", alive(), 60, ""}},
		"cut off and back":      {{"us", "a", alive(), 3600, "gap"}, {"us", "a", alive(), 1, "gap"}, {"us", "a", alive(), 1, ""}},
		"cut off and replaced":  {{"us", "a", alive(), 60, "gap"}, {"us", "b", alive("a/0"), 1, ""}, {"us", "b", alive(), 1, "gap"}},
		"crash before my start": {{"eu", "p", awaits(false), 6, "gap"}},
		"cut before my start":   {{"eu", "p", awaits(true), 60, ""}, {"us", "b", alive(), 1, "gap"}},
		"same name":             {{"eu", "x", alive(), 3, ""}, {"eu", "x", alive(), 0, "site-name-reused"}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				r := start(t, false)
				for _, s := range steps {
					r.hear(s.site, s.id, s.status)
					r.expect(t, s.seconds, s.want)
				}
			})
		})
	}
}

func TestHandOverNeedsOverlappingSubscriptions(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := start(t, false, "peer")
		check := func(when string, ready, complete bool) {
			t.Helper()
			if r.Ready() != ready || r.Complete("t") != complete {
				t.Errorf("%s: ready %v, complete %v", when, r.Ready(), r.Complete("t"))
			}
		}
		check("at the start", false, false)
		r.hear("eu", "me", r.Status(false))
		r.hear("eu", "peer", &meshv1.SiteStatus{})
		check("before the response", false, true)
		r.hear("eu", "peer", r.Status(false))
		check("after the response", true, true)
		r.hear("eu", "peer", &meshv1.SiteStatus{})
		r.expect(t, 3, "")
		check("after a stall", true, false)
		r.ready.Store(true)
		r.Subscribed(ring.Group("t"))
		r.expect(t, 0, "gap")
	})
}

func TestAdoptedHistoryGetsRecentPublishes(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := start(t, false)
		check := func(n int, complete bool) {
			t.Helper()
			if recent, ok := r.Adopt("t"); len(recent) != n || ok != complete {
				t.Errorf("%d publishes, complete: %v", len(recent), ok)
			}
		}
		r.receive("1", nil)
		r.owns.Store(true)
		r.receive("2", nil)
		check(2, true)
		r.Refused(ring.Group("t"))
		check(2, false)
		r.expect(t, 6, "2 gap")
		check(0, true)
		large := make([]byte, 1<<20)
		for range 70 {
			r.receive("", large)
		}
		check(63, false)
	})
}

func TestOnlySeparateStoresAreInvalidated(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := start(t, true, "peer")
		r.hear("us", "a", &meshv1.SiteStatus{Store: "ours", Ended: true})
		r.Interrupted(ring.Group("t"))
		r.expect(t, 1, "gap")

		r.storeFails.Store(true)
		r.hear("asia", "a", &meshv1.SiteStatus{Store: "memory", Ended: true})
		if r.expect(t, 10, ""); r.Status(true).GetEnded() || !r.Lacks("t") || r.Lacks("other") {
			t.Error("the router does not know that the store lacks this gap")
		}
		r.storeFails.Store(false)
		if r.expect(t, 3, "invalidated gap"); r.Lacks("t") {
			t.Error("the store still lacks the gap")
		}

		r.receive("early", nil)
		r.owns.Store(true)
		r.expect(t, 1, "early")

		r.hear("eu", "peer", &meshv1.SiteStatus{})
		r.hear("eu", "peer", &meshv1.SiteStatus{Invalidations: 1})
		r.expect(t, 0, "gap")
		r.expect(t, 6, "invalidated gap") // the peer has crashed
	})
}

func TestStoreIsSeparateWhileOneRouterOfASiteHasAnother(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := start(t, true)
		shared := func(others ...string) { r.hear("us", "b", &meshv1.SiteStatus{Store: "ours", Routers: others}) }
		r.hear("us", "a", &meshv1.SiteStatus{Store: "memory"})
		shared("a/0")
		r.Interrupted(ring.Group("t"))
		r.expect(t, 3, "gap invalidated gap")

		shared("a/0")
		r.expect(t, 3, "gap invalidated gap") // a is unresponsive
		shared()
		shared()
		r.expect(t, 1, "gap invalidated gap") // it has ended

		shared()
		r.Interrupted(ring.Group("t"))
		r.expect(t, 1, "gap")
	})
}

func TestRouterDoesNotEndBeforeTheStoreHasARefusal(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := start(t, true)
		r.hear("us", "a", &meshv1.SiteStatus{Store: "theirs"})
		r.Refused(ring.Group("t"))
		before := r.Status(true).GetEnded()
		if r.expect(t, 1, "gap invalidated gap"); before || !r.Status(true).GetEnded() {
			t.Errorf("ended before: %v, afterwards: %v", before, r.Status(true).GetEnded())
		}
	})
}

func TestSiteSharesTheStoreIfAllItsRoutersDo(t *testing.T) {
	for stores, want := range map[string]bool{"ours": true, "ours,ours": true, "ours,memory": false, "ours,": false, "theirs": false} {
		testkit.Bubble(t, func(t *testing.T) {
			r := start(t, true)
			for i, store := range strings.Split(stores, ",") {
				r.hear("us", "ab"[i:], &meshv1.SiteStatus{Store: store})
			}
			if r.Shares("us") != want || r.Shares("unknown") {
				t.Errorf("%s: want %t", stores, want)
			}
		})
	}
}

func TestFirstRouterOfASiteInvalidatesItsSeparateStore(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := start(t, true)
		r.hear("eu", "me", r.Status(false))
		before := r.Ready()
		r.hear("us", "a", &meshv1.SiteStatus{Store: "theirs"})
		if r.expect(t, 1, "invalidated gap"); before || !r.Ready() {
			t.Errorf("ready before: %v, afterwards: %v", before, r.Ready())
		}
	})
}

func TestOvertakenPublishIsAGap(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := start(t, false)
		r.owns.Store(true)
		for _, c := range []struct {
			site, sender             string
			epoch, offset, published uint64
			want                     string
		}{
			{"us", "r2", 1, 8, 20, "ordered"}, {"us", "r1", 1, 5, 30, "gap"}, {"asia", "r1", 1, 6, 10, "ordered"},
			{"us", "r2", 3, 1, 10, "ordered"}, {"us", "r1", 4, 1, 15, "gap"}, {"us", "r1", 0, 0, 15, "gap"}, {"us", "r3", 5, 1, 25, "ordered"},
		} {
			p := &meshv1.Publish{Broadcast: &meshv1.Broadcast{Topic: "t", Epoch: c.epoch, Offset: c.offset, PublishedUs: c.published}, Key: []byte("ordered")}
			r.Receive(&meshv1.SiteMessage{Site: c.site, Sender: c.sender, Items: []*meshv1.SiteItem{{Item: &meshv1.SiteItem_Publish{Publish: p}}}})
			r.expect(t, 1, c.want)
		}
	})
}

func TestOrderOfASiteRisesAlthoughItsTimesDoNot(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := start(t, false)
		for i, c := range []struct{ sent, order uint64 }{{20, 20}, {10, 21}, {21, 22}, {30, 30}} {
			p := &meshv1.Publish{Broadcast: &meshv1.Broadcast{Topic: "t", Epoch: uint64(i), PublishedUs: uint64(99 - i)}}
			r.Receive(&meshv1.SiteMessage{Site: "us", Sender: "r1", SentUs: c.sent, Items: []*meshv1.SiteItem{{Item: &meshv1.SiteItem_Publish{Publish: p}}}})
			if p.GetSiteOrder() != c.order {
				t.Errorf("publish %d has the order %d, want %d", i, p.GetSiteOrder(), c.order)
			}
		}
	})
}

func TestEachPublishGetsAKey(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := start(t, false)
		for _, key := range []string{"", "", "key"} {
			r.Sites.Send(0, &meshv1.Publish{Key: []byte(key)})
		}
		r.expect(t, 0, "eu/me/0/1 eu/me/0/2 key")
	})
}
