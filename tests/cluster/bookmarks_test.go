package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// A viewer is always connected, so it makes each new owner begin a history, and leaves its old cursor behind. A client
// that is offline does neither: it brings the cursor from before a partition to whichever router owns the topic later.

// bookmark is the cursor of such a client, in a topic that has no subscribers.
type bookmark struct {
	topic, cursor string
	missed        bool // a later message has been acknowledged
}

const bookmarkedTopics = 12

// setBookmarks publishes to further topics, and keeps the cursors.
func (d *divided) setBookmarks() {
	for i := range bookmarkedTopics {
		d.bookmarks = append(d.bookmarks, &bookmark{topic: fmt.Sprint("room:bookmarked-", i)})
	}

	d.eachBookmark(d.routers[:1], func(ctx context.Context, api routerv1.RouterServiceClient, b *bookmark) {
		resp, err := api.Publish(ctx, &routerv1.PublishRequest{Topic: b.topic, Event: "seen"})
		if err != nil {
			d.t.Errorf("cannot set a bookmark in %s: %v", b.topic, err)
		}
		b.cursor = resp.GetCursor()
	})
}

// passBookmarks publishes a message behind each bookmark.
func (d *divided) passBookmarks(through *routerNode) {
	d.eachBookmark([]*routerNode{through}, func(ctx context.Context, api routerv1.RouterServiceClient, b *bookmark) {
		_, err := api.Publish(ctx, &routerv1.PublishRequest{Topic: b.topic, Event: "missed"})
		b.missed = b.missed || err == nil
	})
}

// readBookmarks asks all routers for some time, and returns how many reads have recovered. None of these may lack the
// message behind its bookmark.
func (d *divided) readBookmarks(length time.Duration) (recovered int) {
	d.t.Helper()
	var mu sync.Mutex
	var wrong []string

	for end := time.Now().Add(length); time.Now().Before(end) && len(wrong) == 0; {
		d.eachBookmark(d.routers, func(ctx context.Context, api routerv1.RouterServiceClient, b *bookmark) {
			page, _ := api.History(ctx, &routerv1.HistoryRequest{Topic: b.topic, Since: b.cursor}) // it may refuse
			mu.Lock()
			defer mu.Unlock()

			if page.GetRecovered() {
				recovered++
			}
			if page.GetRecovered() && b.missed && len(page.GetMessages()) == 0 {
				wrong = append(wrong, b.topic)
			}
		})
		time.Sleep(400 * time.Millisecond) // virtual time
	}

	if len(wrong) > 0 {
		d.t.Fatalf("recovered without an acknowledged message: %v", slices.Compact(slices.Sorted(slices.Values(wrong))))
	}
	return recovered
}

// eachBookmark makes a call for each bookmark at each router, all at the same time.
func (d *divided) eachBookmark(at []*routerNode, call func(context.Context, routerv1.RouterServiceClient, *bookmark)) {
	ctx, cancel := context.WithTimeout(d.ctx, 6*time.Second)
	defer cancel()

	var calls sync.WaitGroup
	for _, r := range at {
		conn, err := d.network.dialer("10.8.0.4")(r.grpc)
		if err != nil {
			d.t.Fatal(err)
		}
		defer conn.Close() //nolint:revive // after all calls

		for _, b := range d.bookmarks {
			calls.Go(func() { call(ctx, routerv1.NewRouterServiceClient(conn), b) })
		}
	}
	calls.Wait()
}

// stopRouter stops a router as planned.
func (d *divided) stopRouter(r *routerNode) {
	d.someExit = true // the other side of a partition may never learn that it was planned
	r.end(d.t)
	d.forget(r)
}

// exitsOfSuccessors end a router that has continued the topics of the far side.
var exitsOfSuccessors = map[string]func(*divided, *routerNode){
	"crashes": func(d *divided, r *routerNode) { d.crash(r) },
	"stops":   (*divided).stopRouter,
	"is replaced": func(d *divided, r *routerNode) {
		d.crash(r)
		d.startRouter("", near)
	},
}

// returnTime is the time in which a router that has kept serving learns that the network is back, and has waited for
// the other routers. One that was isolated gets no such time.
const returnTime = 6 * time.Second

func TestReturningRouterDoesNotVouchForContinuedHistories(t *testing.T) {
	for name, exit := range exitsOfSuccessors {
		for _, c := range []struct {
			hosts, farEdges int
			how             string
		}{{2, 0, refused}, {2, 0, dropped}, {3, 0, refused}, {3, 0, dropped}, {2, 1, refused}, {3, 1, dropped}} {
			t.Run(fmt.Sprint("another one ", name, "/", c), func(t *testing.T) {
				runDivided(t, size{routers: c.hosts, edges: 2, seed: *firstSeed}, 1, func(d *divided) {
					d.setBookmarks()
					d.how = c.how
					d.divide(far, d.routers[:1], d.edges[:c.farEdges])
					settle()

					d.passBookmarks(d.routers[1])
					exit(d, d.routers[1])
					d.heal()
					time.Sleep(time.Duration(c.farEdges) * returnTime) // virtual time
					d.readBookmarks(8 * time.Second)
				})
			})
		}
	}
}

func TestReturningRouterLearnsOfASuccessorThatItHasNeverMet(t *testing.T) {
	runDivided(t, size{routers: 2, edges: 2, seed: *firstSeed}, 1, func(d *divided) {
		d.setBookmarks()
		d.divide(far, d.routers[:1], nil)
		visitor := d.startRouter("", near)
		settle()

		d.passBookmarks(visitor)
		d.crash(visitor)
		d.heal()
		d.readBookmarks(8 * time.Second)
	})
}

func TestRouterThatFindsAllOthersAgainKeepsItsQuietHistories(t *testing.T) {
	for _, how := range []string{refused, dropped} {
		runDivided(t, size{routers: 3, edges: 2, seed: *firstSeed}, 1, func(d *divided) {
			d.setBookmarks()
			d.how = how
			d.divide(far, d.routers[:1], nil)
			settle()
			d.heal()
			settle()

			if got, want := d.readBookmarks(time.Millisecond), 3*bookmarkedTopics; got != want {
				t.Errorf("packets were %s: %d reads have recovered, want %d", how, got, want)
			}
		})
	}
}
