package client_test

import (
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/client"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// playing returns a router that responds to each subscription with the next stream of a script, and repeats the last.
func playing(script string) *fake {
	streams := strings.Split(script, "|")
	var calls atomic.Int64
	return &fake{subscribe: func(out routerv1.RouterService_SubscribeServer) error {
		for step := range strings.FieldsSeq(streams[min(int(calls.Add(1)), len(streams))-1]) {
			if step == "aborted" {
				return status.Error(codes.Aborted, "interrupted")
			}
			if err := out.Send(responseFor(step)); err != nil {
				return err
			}
		}
		return status.Error(codes.Unavailable, "gone")
	}}
}

func responseFor(step string) *routerv1.SubscribeResponse {
	r := &routerv1.SubscribeResponse{ResumeToken: new("token")}
	switch kind, topic, _ := strings.Cut(step, ":"); kind {
	case "subscribed", "continued":
		subscribed := &routerv1.Subscribed{Continued: new(kind == "continued")}
		r.Kind = &routerv1.SubscribeResponse_Subscribed{Subscribed: subscribed}
	case "resumed", "lost":
		resumed := &routerv1.Resumed{Topic: topic, Cursor: "2", Recovered: kind == "resumed"}
		r.Kind = &routerv1.SubscribeResponse_Resumed{Resumed: resumed}
	case "message":
		r.Kind = &routerv1.SubscribeResponse_Message{Message: &routerv1.Message{Topic: topic}}
	case "erased":
		r.Kind = &routerv1.SubscribeResponse_Erased{Erased: &routerv1.Erased{Topic: topic}}
	case "moving":
		r.Kind = &routerv1.SubscribeResponse_Moving{}
	}
	return r
}

// lossScript is a subscription that either reaches the message of its streams, or ends for lack of a function.
type lossScript struct {
	Topics    []string          `json:"topics"`
	Since     map[string]string `json:"since"`
	Functions []string          `json:"functions"`
	Streams   string            `json:"streams"`
	Ends      string            `json:"ends"`
}

func (c lossScript) subscription() client.Subscription {
	s := client.Subscription{Topics: c.Topics, Since: c.Since}
	if slices.Contains(c.Functions, "Subscribed") {
		s.OnSubscribed = func(string) {}
	}
	if slices.Contains(c.Functions, "Interrupted") {
		s.OnInterrupted = func(error) {}
	}
	if slices.Contains(c.Functions, "Gap") {
		s.OnGap = func(string) {}
	}
	return s
}

// The Node client runs the same scripts.
func TestALossEndsASubscriptionThatHasNoFunctionForIt(t *testing.T) {
	var scripts map[string]lossScript
	text, err := os.ReadFile("testdata/losses.json")
	if err == nil {
		err = json.Unmarshal(text, &scripts)
	}
	if err != nil {
		t.Fatal(err)
	}

	for name, script := range scripts {
		withFakes(t, map[string]*fake{"a": playing(script.Streams)}, func(t *testing.T, n *network) {
			c := n.client(t, client.Options{}, "a")
			defer c.Close()

			var last error
			values := 0
			for m, err := range c.Subscribe(t.Context(), script.subscription()) {
				last = err
				values++
				if m.Topic == "a" {
					break
				}
			}

			ended := errors.Is(last, client.ErrLost) && strings.HasSuffix(last.Error(), "set On"+script.Ends)
			continued := last == nil && script.Ends == ""
			if values != 1 || ended == continued {
				t.Errorf("%s: got %d values and %v, want one, and the advice %q", name, values, last, script.Ends)
			}
		})
	}
}
