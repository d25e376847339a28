package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/handover"
)

// alone returns the API of the only router of a fleet.
func alone(histories Histories, state meshv1.State, sessions *handover.Sessions) *Server {
	x := exchange.New(exchange.Options{ID: "r", Now: time.Now})
	x.SetMembers([]*meshv1.Member{{Id: "r", Role: meshv1.Role_ROLE_ROUTER, State: state}})
	return New(x, nil, histories, telemetry.Nop().Tracer, Config{ID: "r", QueueBytes: 1 << 20, Sessions: sessions})
}

func openSource(t *testing.T, s *Server, topic *routerv1.TopicSubscription, atCut bool) *source {
	t.Helper()
	topics := []*routerv1.TopicSubscription{topic}
	src, err := s.open(&routerv1.SubscribeRequest{Topics: topics}, atCut)
	if err != nil {
		t.Fatal(err)
	}
	if src.Gate().Shut != atCut {
		t.Errorf("the gate is shut: %t, want %t", !atCut, atCut)
	}
	if err := src.Establish(t.Context()); err != nil {
		t.Fatal(err)
	}
	return src.(*source)
}

// runUntilCut runs a source during some steps of a script.
func (s *scripted) runUntilCut(t *testing.T, src *source, steps string, stored map[string]*meshv1.Broadcast) {
	t.Helper()
	last, done := make(chan struct{}), make(chan error)
	go func() { done <- src.Run(s, last) }()
	for step := range strings.FieldsSeq(steps) {
		synctest.Wait()
		s.play(src.subscriber, step, stored)
	}
	close(last)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// The steps are those of the old source, and those of the new one before and after it gets the positions.
func TestMovedSourceContinuesAtThePositionsOfTheOldOne(t *testing.T) {
	for script, want := range map[string][2]string{ // by name, and by prefix
		"a -b head | +b | c": {"a b | c", "a b | c"},
		"a -b head | | +b c": {"a b | c", "a b | c"},
		"a | -b c |":         {"a | b c", "a | b c"},
		"a | | -b c":         {"a | b c", "a | b c"},
		"| | -a b":           {"| a b", "| b"},
		"| -a head |":        {"| a", "|"},
		"a | | doubt b":      {"a | b", "a | b"},
		"-a b | | +a":        {"a b |", "b | a"},
	} {
		for topic, i := range map[*routerv1.TopicSubscription]int{
			{Pattern: "t", Since: new("")}: 0, {Pattern: "t"}: 0, {Pattern: "t*"}: 1,
		} {
			testkit.Bubble(t, func(t *testing.T) {
				stream, steps, stored := &scripted{}, strings.Split(script, "|"), map[string]*meshv1.Broadcast{}
				stream.play(nil, "epoch", stored)
				s := alone(stream, meshv1.State_STATE_READY, nil)
				old, next := openSource(t, s, topic, false), openSource(t, s, topic, true)
				stream.runUntilCut(t, old, steps[0], stored)
				stream.got = append(stream.got, "|")
				for step := range strings.FieldsSeq(steps[1]) {
					stream.play(next.subscriber, step, stored)
				}
				next.Continue(old.Positions())
				stream.runUntilCut(t, next, steps[2], stored)
				if got := strings.Join(stream.got, " "); got != want[i] {
					t.Errorf("%s with %v: got %q, want %q", script, topic, got, want[i])
				}
			})
		}
	}
}

func TestDiscardLeavesNoTraceOfEarlierMessages(t *testing.T) {
	sub := newSubscriber(1<<20, 1, []*feed{{topic: "cursor", named: true}})
	sub.Established()
	sub.Deliver(&meshv1.Broadcast{Topic: "cursor", Epoch: 1, Offset: 1})
	sub.Deliver(&meshv1.Broadcast{Topic: "other", Epoch: 1, Offset: 1})
	sub.Discard()
	sub.Announce("cursor", channel.Position{Epoch: 1, Offset: 1})
	sub.Announce("other", channel.Position{Epoch: 1, Offset: 1})
	if got := sub.out.Take(nil); len(got) != 1 || !got[0].Announcement || got[0].feed.topic != "cursor" {
		t.Errorf("got %v, want only the position of the topic with a cursor", got)
	}
}

// interrupting loses a message while it sends another one.
type interrupting struct {
	scripted

	sub *subscriber
}

func (i *interrupting) Send(*routerv1.SubscribeResponse) error {
	i.sub.Interrupted()
	return nil
}

func TestSourceWithALossBeforeItsCutDoesNotMove(t *testing.T) {
	last := make(chan struct{})
	close(last)
	for range 50 { // select chooses at random
		src := openSource(t, alone(nil, meshv1.State_STATE_READY, nil), &routerv1.TopicSubscription{Pattern: "t"}, false)
		src.Deliver(&meshv1.Broadcast{Topic: "t"})
		if err := src.Run(&interrupting{sub: src.subscriber}, last); !errors.Is(err, errInterrupted) {
			t.Fatalf("got %v, want %v", err, errInterrupted)
		}
	}
}

// briefStream ends after a second, or at its first response if it has an error.
type briefStream struct {
	ctx context.Context //nolint:containedctx // of the stream
	err error
	got []string
}

func (b *briefStream) Context() context.Context { return b.ctx }

func (b *briefStream) Send(r *routerv1.SubscribeResponse) error {
	b.got = append(b.got, string(r.ProtoReflect().WhichOneof(r.ProtoReflect().Descriptor().Oneofs().Get(0)).Name()))
	if r.ResumeToken != nil {
		b.got = append(b.got, "token")
	}
	return b.err
}

type brokenHistory struct{ oneHistory }

func (brokenHistory) Read(context.Context, *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error) {
	return nil, status.Error(codes.Unavailable, "broken")
}

func TestSubscriptionBeginsOrFailsWithoutLeavingAnything(t *testing.T) {
	const ready, joining = meshv1.State_STATE_READY, meshv1.State_STATE_JOINING
	for name, tc := range map[string]struct {
		state        meshv1.State
		token, since *string
		noSessions   bool
		sendErr      error
		room         int // for filters at the exchange; 0 for plenty
		want         string
	}{
		"without a token":      {state: ready, want: "subscribed DeadlineExceeded"},
		"with a token":         {state: ready, token: new(""), want: "subscribed token DeadlineExceeded"},
		"without sessions":     {state: ready, token: new(""), noSessions: true, want: "subscribed DeadlineExceeded"},
		"invalid token":        {state: ready, token: new("s:1:1"), want: "InvalidArgument"},
		"invalid cursor":       {state: ready, since: new("x"), want: "InvalidArgument"},
		"not established":      {state: joining, want: "DeadlineExceeded"},
		"broken stream":        {state: ready, sendErr: status.Error(codes.Internal, ""), want: "subscribed Internal"},
		"broken history":       {state: ready, since: new(""), want: "Unavailable"},
		"the same at a cursor": {state: ready, since: new("s:1:1"), want: "subscribed Unavailable"},
		"room for one filter":  {state: ready, room: 1, want: "ResourceExhausted"},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			var sessions *handover.Sessions
			if !tc.noSessions {
				sessions = handover.New(handover.Config{})
			}
			s := alone(brokenHistory{}, tc.state, sessions)
			for n := tc.room; tc.room > 0 && n < exchange.MaxSubscriptions; n++ {
				_, _ = s.exchange.Subscribe(fanout.Filter{Name: "full"}, &subscriber{})
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			stream := &briefStream{ctx: ctx, err: tc.sendErr}
			topics := []*routerv1.TopicSubscription{{Pattern: "kept", Since: tc.since}, {Pattern: "t"}}
			err := s.subscribe(&routerv1.SubscribeRequest{Topics: topics, ResumeToken: tc.token}, stream)
			synctest.Wait()
			got := strings.Join(slices.Concat(stream.got, []string{status.Code(err).String()}), " ")
			later := &meshv1.Publish{Broadcast: &meshv1.Broadcast{Topic: "kept", Event: "e"}}
			s.exchange.Publish(exchange.FromBackend, make(result, 1), later)
			if left := s.exchange.Stats().Subscriptions; got != tc.want || left != 0 {
				t.Errorf("%s: got %q and %d later deliveries, want %q and none", name, got, left, tc.want)
			}
		})
	}
}
