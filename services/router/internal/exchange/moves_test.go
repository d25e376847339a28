package exchange_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
)

func ringOf(ids ...string) ring.Ring {
	var members []ring.Member
	for _, id := range ids {
		members = append(members, ring.Member{ID: id, Incarnation: 1})
	}
	return ring.New(members...)
}

// under returns the first step of an edge under the view with these routers.
func under(complete bool, ids ...string) *meshv1.Interest {
	return &meshv1.Interest{View: ringOf(ids...).Hash(), Routers: ids, Complete: complete}
}

// The router and an edge begin with the routers "self" and "a". The edge has every second topic.
func TestOnlyTopicsThatMoveAreFlooded(t *testing.T) {
	everyone := []string{}
	for name, c := range map[string]struct {
		router []string           // its next view
		edge   []*meshv1.Interest // its next steps
		lost   bool               // then its stream breaks
		known  []string           // the topics of "self" among these routers are not flooded
	}{
		"a router has left":             {router: []string{"self"}, known: []string{"self", "a"}},
		"a router has joined":           {router: []string{"self", "a", "b"}, known: []string{"self", "a"}},
		"the edge has begun to follow":  {router: []string{"self"}, edge: []*meshv1.Interest{under(false, "self")}, known: []string{"self", "a"}},
		"the edge has followed":         {router: []string{"self"}, edge: []*meshv1.Interest{under(true, "self")}, known: []string{"self"}},
		"the edge is ahead":             {router: []string{"self", "a"}, edge: []*meshv1.Interest{under(false, "self", "a", "b")}, known: []string{"self", "a", "b"}},
		"the edge lacks this router":    {router: []string{"self", "a"}, edge: []*meshv1.Interest{under(true, "a")}, known: everyone},
		"the edge has not yet returned": {router: []string{"self", "a"}, edge: []*meshv1.Interest{under(true, "a"), under(false, "self", "a")}, known: everyone},
		"an interrupted announcement": {
			router: []string{"self", "a"}, edge: []*meshv1.Interest{under(false, "self", "b"), under(false, "self", "a")}, known: []string{"self", "a", "b"},
		},
		"a reset":         {router: []string{"self"}, edge: []*meshv1.Interest{{View: 1, Reset_: true, Routers: []string{"self"}}}, known: everyone},
		"a broken stream": {router: []string{"self"}, lost: true, known: everyone},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, member("a", ready))
			b.attach("other") // without any edge, the router would be cut off
			e, stream := b.attach("edge")
			first := under(true, "self", "a")
			first.Reset_ = true
			for i := 0; i < 100; i += 2 {
				if topic := fmt.Sprint("room:", i); b.Topic(topic).Owner == "self" {
					first.Add = append(first.Add, topic)
				}
			}
			e.Interest(first)
			var members []*meshv1.Member
			for _, id := range c.router {
				members = append(members, member(id, ready))
			}
			b.SetMembers(members)
			for _, step := range c.edge {
				e.Interest(step)
			}
			if c.lost {
				e.StreamLost()
			}
			var want []string
			for i := range 100 {
				topic := fmt.Sprint("room:", i)
				if b.Topic(topic).Owner != "self" {
					continue
				}
				flooded := ringOf(c.known...).Owner(topic) != "self"
				if flooded || slices.Contains(first.GetAdd(), topic) {
					want = append(want, topic)
				}
				if got := b.Topic(topic).Receivers; slices.Contains(got, exchange.Receiver{ID: "edge", Reason: exchange.ReasonFlood}) != flooded {
					t.Errorf("%s has the receivers %v", topic, got)
				}
				b.want(b.publish(topic), "by self")
			}
			if !slices.Equal(stream.got, want) {
				t.Errorf("got %v, want %v", stream.got, want)
			}
		})
	}
}
