package handlers

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// joinOnce makes the call of a client that gives up after some time. The app takes the user for the message.
func (a *slowApp) joinOnce(user string, connection int, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(a.t.Context(), 5*second)
	defer cancel()
	defer time.AfterFunc(patience, cancel).Stop()
	_, err := a.edge.Do(ctx, &callstream.Call{
		Method:  callstream.Join.Method,
		Request: &handlerv1.JoinRequest{Caller: as(user, connection)}, Response: &handlerv1.JoinResponse{},
	})
	return err
}

func TestSlowJoinsOfAUserOccupyTwoWorkers(t *testing.T) {
	for _, patience := range []time.Duration{4 * second, 10 * second} {
		withSlowApp(t, "http", 8, takes(55*second), func(t *testing.T, a *slowApp) {
			defer a.chatter()()
			for i := range 30 {
				began := time.Now()
				if err := a.joinOnce("slow", i, patience); err == nil || time.Since(began) > 6*second {
					t.Errorf("got %v after %s, want an error by the timeout", err, time.Since(began))
				}
				if err := a.joinOnce("fast", 100+i, patience); err != nil {
					t.Errorf("the join of another user failed: %v", err)
				}
				time.Sleep(5 * second) // virtual time
			}
			if runs, workers := a.load("slow"); workers != 2 || runs < 4 {
				t.Errorf("got %d runs on %d workers, want at least 4 on 2", runs, workers)
			}
		})
	}
}

func TestJoinsSucceedRightAfterAHangOfTheWholeApp(t *testing.T) {
	var hangs atomic.Bool
	behave := func(string, int) (time.Duration, *handlerv1.PushResponse, error) {
		if hangs.Load() {
			return never, nil, nil
		}
		return time.Millisecond, nil, nil
	}
	withSlowApp(t, "http", 8, behave, func(t *testing.T, a *slowApp) {
		hangs.Store(true)
		for i := range 5 {
			if a.joinOnce("ann", i, 10*second) == nil {
				t.Error("a join succeeded during the hang")
			}
		}
		hangs.Store(false)
		for _, user := range []string{"bob", "ann"} {
			if err := a.joinOnce(user, 9, 10*second); err != nil {
				t.Errorf("%s: %v", user, err)
			}
		}
	})
}

func TestOnlyTheRetriesOfAConnectHaveTheSameCaller(t *testing.T) {
	attempts := 0
	caller := func(token, proxied string) string {
		attempts++
		id := fmt.Sprint(attempts)
		return connectCaller(&handlerv1.ConnectRequest{
			ConnectionId: id, Params: map[string]string{"vsn": "2.0.0"},
			Info: &handlerv1.ConnectInfo{AuthToken: token, PeerPort: uint32(attempts), XHeaders: []*handlerv1.Header{
				{Name: "x-request-id", Value: id}, {Name: "x-user", Value: proxied},
			}},
		})
	}
	ann := caller("a", "ann")
	if caller("a", "ann") != ann || caller("b", "ann") == ann || caller("a", "bob") == ann || caller("", "") != "" {
		t.Error("want the same caller only for the same credentials, and none without credentials")
	}
}
