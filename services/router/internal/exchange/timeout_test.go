package exchange_test

import (
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/failure"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
)

func TestPausedRouterFollowsTheShortestTimeout(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		others, pause time.Duration
		keeps         bool
	}{{15 * s, 13 * s, true}, {20 * s, 14 * s, false}, {3 * s, 2 * s, false}} {
		now, timeout := time.Unix(1e9, 0), failure.New(15*s)
		timeout.Limit(c.others)
		x := exchange.New(exchange.Options{
			ID: "self", Now: func() time.Time { return now }, History: all, FailureTimeout: timeout,
		})
		x.SetMembers([]*meshv1.Member{member("self", ready)})
		before, _, _ := x.Histories.Read(t.Context(), &meshv1.ReadHistoryRequest{Topic: "t"})

		now = now.Add(c.pause)
		page, _, _ := x.Histories.Read(t.Context(), &meshv1.ReadHistoryRequest{Topic: "t", Epoch: before.GetEpoch()})
		if page.GetComplete() != c.keeps {
			t.Errorf("after %s beside %s: the history continues: %v, want %v", c.pause, c.others, page.GetComplete(), c.keeps)
		}
	}
}
