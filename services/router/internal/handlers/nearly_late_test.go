package handlers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// The timeout of an edge begins before that of its router, so a response can be in time for only one of them.
func TestAResponseThatJustMissesTheEdgeIsPublishedOnce(t *testing.T) {
	for _, over := range []string{"http", "grpc"} {
		t.Run(over, func(t *testing.T) {
			withSlowApp(t, over, manyCalls, takes(4990*time.Millisecond), func(t *testing.T, a *slowApp) {
				req := &handlerv1.PushRequest{Caller: as("ada", 0), Event: "slow", Key: "slow"}
				call := &callstream.Call{Method: callstream.Push.Method, Request: req, Response: &handlerv1.PushResponse{}}
				call.Key = "adaslow"
				ctx, cancel := context.WithTimeout(t.Context(), 4980*time.Millisecond)
				defer cancel()
				if _, err := a.edge.Do(ctx, call); err == nil {
					t.Fatal("the edge has received the first response")
				}
				<-time.After(second)
				resp, err := a.once(as("ada", 0), "slow", true)
				if err != nil || resp.GetReply().GetStatus() != "ok" {
					t.Errorf("the retry returns %v, %v", resp, err)
				}
				a.lock.Lock()
				defer a.lock.Unlock()
				if a.runs["slow"] != 1 || !slices.Equal(a.published, []string{"slow"}) {
					t.Errorf("%d calls have published %q, want one call and one broadcast", a.runs["slow"], a.published)
				}
			})
		})
	}
}

func TestResponsesInTimeLeaveRoomForALateOne(t *testing.T) {
	const size = 256 << 10
	behave := func(message string, _ int) (time.Duration, *handlerv1.PushResponse, error) {
		resp := broadcasts(message)
		resp.Reply.Response = jsonOf(strings.Repeat("1", size))
		if message == "late" {
			return 6 * second, resp, nil
		}
		return 4600 * time.Millisecond, resp, nil
	}
	withSlowApp(t, "http", manyCalls, behave, func(t *testing.T, a *slowApp) {
		const clients = 8
		var senders sync.WaitGroup
		for client := range clients {
			senders.Go(func() {
				for i := range 2 * maxKept / size / clients {
					if _, err := a.once(as("ada", client), fmt.Sprint(client, i), true); err != nil {
						t.Errorf("a push in time returns %v", err)
					}
				}
			})
		}
		senders.Wait()
		if _, err := a.once(as("bob", clients), "late", true); err == nil {
			t.Fatal("the edge has received the late response")
		}
		<-time.After(2 * second)
		resp, err := a.once(as("bob", clients), "late", true)
		if got := len(resp.GetReply().GetResponse().GetJson()); err != nil || got < size {
			t.Errorf("the retry returns %d bytes and %v, want the kept response", got, err)
		}
		<-time.After(keepTime + second)
		a.expectNothingKept()
	})
}
