package httpapi_test

import (
	"bufio"
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// rooms is the body of a subscription.
const rooms = `{"topics": [{"pattern": "room:*"}, {"pattern": "news"}]}`

// steps returns the responses of a subscription, one of each kind.
func steps() []*routerv1.SubscribeResponse {
	list := []*routerv1.SubscribeResponse{
		{Kind: &routerv1.SubscribeResponse_Subscribed{Subscribed: &routerv1.Subscribed{Router: "r1"}}},
		{Kind: &routerv1.SubscribeResponse_Resumed{Resumed: &routerv1.Resumed{Topic: "room:1", Cursor: "s:a:0"}}},
	}
	for _, m := range []*routerv1.Message{
		{Topic: "room:1", Event: "e", Payload: jsonPayload("{\"z\": 9007199254740993,\n \"a\": \"<\"}")},
		{Topic: "room:1", Event: "e", Payload: jsonPayload(`[1]`)}, // clients can push JSON that is not an object
		{Topic: "room:1", Event: "b", Payload: binaryPayload(0, 255)},
		{Topic: "room:1", Event: "b", Payload: binaryPayload()},
	} {
		list = append(list, &routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: m}})
	}
	return list
}

func TestSubscriptions(t *testing.T) {
	want := []string{
		`{"result":{"subscribed":{"router":"r1"}}}`,
		`{"result":{"resumed":{"topic":"room:1","recovered":false,"cursor":"s:a:0"}}}`,
		`{"result":{"message":{"event":"e","payload":{"z":9007199254740993,"a":"<"},"topic":"room:1"}}}`,
		`{"result":{"message":{"event":"e","payload":[1],"topic":"room:1"}}}`,
		`{"result":{"message":{"topic":"room:1","event":"b","binary":"AP8="}}}`,
		`{"result":{"message":{"topic":"room:1","event":"b","binary":""}}}`,
		`{"error":{"code":429,"status":"RESOURCE_EXHAUSTED","message":"too slow"}}`,
	}
	for _, c := range []struct{ header, accept, contentType, before string }{
		{"Accept", "", "application/x-ndjson", ""},
		{"Accept", "text/event-stream", "text/event-stream", "data: "},
		{"Content-Type", "text/event-stream; charset=utf-8", "text/event-stream", "data: "},
	} {
		s := serve(t, &backend{steps: steps(), fails: status.Error(codes.ResourceExhausted, "too slow")})
		resp := s.request(t.Context(), t, "POST /v1/subscribe", rooms, c.header, c.accept)
		if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != c.contentType {
			t.Errorf("%q: %s, %s", c.accept, resp.Status, resp.Header.Get("Content-Type"))
		}
		stream := bufio.NewReader(resp.Body)
		for _, w := range want {
			line := nextLine(t, stream)
			text, ok := strings.CutPrefix(line, c.before)
			if !ok || !sameJSON(t, text, w) {
				t.Errorf("%q: got %s, want %s%s", c.accept, line, c.before, w)
			}
		}
		if line, err := stream.ReadString('x'); err == nil || strings.TrimSpace(line) != "" {
			t.Errorf("%q: then %q, %v", c.accept, line, err)
		}
	}
}

// Subscribers receive numbers without a loss of precision.
func TestPayloadsAreNotReencoded(t *testing.T) {
	s := serve(t, &backend{steps: steps()[2:3]})
	resp := s.request(t.Context(), t, "POST /v1/subscribe", rooms)
	if line := nextLine(t, bufio.NewReader(resp.Body)); !strings.Contains(line, `{"z":9007199254740993,"a":"<"}`) {
		t.Errorf("got %s", line)
	}
}

func TestPatternsOfSubscriptions(t *testing.T) {
	b := &backend{steps: steps()}
	if code, response := serve(t, b).call(t, "POST", "/v1/subscribe", rooms); code != http.StatusOK {
		t.Errorf("%d %s", code, response)
	}
	want := &routerv1.SubscribeRequest{Topics: []*routerv1.TopicSubscription{{Pattern: "room:*"}, {Pattern: "news"}}}
	if request, _ := b.last(); !proto.Equal(request.(proto.Message), want) {
		t.Errorf("called with %v, want %v", request, want)
	}
}

const timeout = 10 * time.Second

func TestDisconnectEndsSubscription(t *testing.T) {
	b := &backend{steps: steps(), ended: make(chan struct{})}
	s := serve(t, b)
	ctx, cancel := context.WithCancel(t.Context())
	resp := s.request(ctx, t, "POST /v1/subscribe", rooms)
	nextLine(t, bufio.NewReader(resp.Body))
	cancel()
	select {
	case <-b.ended:
	case <-time.After(timeout):
		t.Error("the subscription did not end")
	}
}

func TestTimeoutEndsTheSubscriptionOfACallerThatDoesNotRead(t *testing.T) {
	large := &routerv1.Message{Topic: "room:1", Event: "e", Payload: binaryPayload(make([]byte, 512<<10)...)}
	step := &routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: large}}
	b := &backend{steps: slices.Repeat([]*routerv1.SubscribeResponse{step}, 200), ended: make(chan struct{})}
	serve(t, b).request(t.Context(), t, "POST /v1/subscribe", rooms, "Grpc-Timeout", "2S")
	select {
	case <-b.ended:
	case <-time.After(2 * timeout):
		t.Error("the subscription did not end")
	}
}

func TestStoppingEndsSubscriptions(t *testing.T) {
	b := &backend{steps: steps(), ended: make(chan struct{})}
	s := serve(t, b)
	resp := s.request(t.Context(), t, "POST /v1/subscribe", rooms)
	nextLine(t, bufio.NewReader(resp.Body))
	if err := s.stop(); err != nil {
		t.Error(err)
	}
	select {
	case <-b.ended:
	case <-time.After(timeout):
		t.Error("the subscription did not end")
	}
}
