package handlers

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// The timeout of an edge begins before that of its router, so a response can be in time for only one of them.
func TestAResponseThatJustMissesTheEdgeIsPublishedOnce(t *testing.T) {
	for _, over := range []string{"http", "grpc"} {
		t.Run(over, func(t *testing.T) {
			withSlowApp(t, over, DefaultCalls, takes(4990*time.Millisecond), func(t *testing.T, a *slowApp) {
				req := &handlerv1.PushRequest{Caller: as("ada", 0), Event: "slow", Key: "slow"}
				call := &callstream.Call{Method: callstream.Push.Method, Request: req, Response: &handlerv1.PushResponse{}}
				call.Publish, call.Key = true, "adaslow"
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
