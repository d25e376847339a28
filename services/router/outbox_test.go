package router_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func (n *node) publishInOrder(t *testing.T, messages ...*routerv1.PublishRequest) (got []codes.Code) {
	t.Helper()
	resp, err := routerv1.NewOutboxServiceClient(n.conn).PublishInOrder(t.Context(), &routerv1.PublishInOrderRequest{Messages: messages})
	if err != nil {
		t.Fatal(err)
	}
	for _, result := range resp.GetResults() {
		got = append(got, codes.Code(result.GetError().GetCode()))
	}
	return got
}

func TestPublishInOrderContinuesAfterInvalidMessages(t *testing.T) {
	inFleetWithHistory(t, func(t *testing.T, f *fleet) {
		for _, n := range f.nodes {
			topic := "room:" + n.id
			keyed, large := message("hall", "e"), message(topic, "large")
			keyed.IdempotencyKey = "ignored"
			large.Payload = jsonPayload(fmt.Sprintf(`{"text": %q}`, strings.Repeat("x", 2<<20))) // the owner rejects it
			got := n.publishInOrder(t, message(topic, "a"), message(topic, "phx_close"), keyed, large, message(topic, "b"))
			if !slices.Equal(got, []codes.Code{codes.OK, codes.InvalidArgument, codes.OK, codes.InvalidArgument, codes.OK}) {
				t.Errorf("results: %v", got)
			}
			if events := eventsOf(n.history(t, &routerv1.HistoryRequest{Topic: topic}).GetMessages()); !slices.Equal(events, []string{"a", "b"}) {
				t.Errorf("the history has %v", events)
			}
		}
	})
}

func TestPublishInOrderLetsNoMessageOvertakeARepetition(t *testing.T) {
	inFleetWithHistory(t, func(t *testing.T, f *fleet) {
		f.config.PeerBytes = 64 << 10
		var through *node
		for through == nil || through == f.owner("room:1") {
			through = f.add()
			f.converge()
		}
		var rest []*routerv1.PublishRequest
		var want []string
		for i := range 40 { // a small message fits into a queue that has rejected a large one
			want = append(want, fmt.Sprint("e", i))
			rest = append(rest, message("room:1", want[i]))
			rest[i].Payload = jsonPayload(fmt.Sprintf(`{"text": %q}`, strings.Repeat("x", i%2*40_000)))
		}
		for len(rest) > 0 {
			time.Sleep(time.Millisecond) // virtual time, until the queue is empty
			got := through.publishInOrder(t, rest...)
			if got[0] != codes.OK {
				t.Fatalf("no progress: %v", got)
			}
			for len(got) > 0 && got[0] == codes.OK {
				got, rest = got[1:], rest[1:]
			}
			if slices.Contains(got, codes.OK) {
				t.Fatalf("accepted after a failure: %v", got)
			}
		}
		var events []string
		for req := (&routerv1.HistoryRequest{Topic: "room:1"}); ; {
			page := through.history(t, req)
			if events, req.Since = append(events, eventsOf(page.GetMessages())...), page.GetCursor(); !page.GetMore() {
				break
			}
		}
		if !slices.Equal(events, want) {
			t.Errorf("the history has %v", events)
		}
	})
}
