package handover

import (
	"cmp"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// In the steps, "a1" adds the first message of the topic a, and "clear" erases the first three. A message can follow
// its erasure, because it has waited in the queue of a source.
func TestErasedMessagesReachOnlyAnEarlierStream(t *testing.T) {
	for name, c := range map[string]struct {
		steps, want string
		hasCursor   bool
	}{
		"an open stream":          {steps: "attach a1 b1 clear a2 a4", want: "a1 b1 a2 a4"},
		"a new stream":            {steps: "a1 b1 a2 clear a3 b2 a4 attach", want: "- b1 - erased b2 a4"},
		"a new one with a cursor": {steps: "a1 b1 clear attach", hasCursor: true, want: "gap b1"},
		"sent to an earlier one":  {steps: "attach a1 b1 take take clear attach", want: "erased b1"},
		"late for a new stream":   {steps: "clear attach a1 b1 a2 a4", want: "erased b1 - a4"},
		"partly late":             {steps: "a1 b1 clear attach a2 a3 a4", want: "erased b1 - - a4"},
		"late, and cleared again": {steps: "clear attach clear5 a1 a2 a6", want: "erased - a6"},
		"only the second is new":  {steps: "clear attach clear5 a4 a6", want: "a4 a6"},
		"late for two erasures":   {steps: "a1 clear clear5 attach a2 a4 a6", want: "erased - - a6"},
		"a move":                  {steps: "attach a1 b1 clear move", want: "erased b1"},
	} {
		b := newBacklog(newMemory(1 << 20))
		b.erasures = &erasures{}
		if c.hasCursor {
			b.cursors["a"] = ""
		}
		for step := range strings.FieldsSeq(c.steps) {
			play(t, b, step)
		}

		var got []string
		bytes := 0
		for _, it := range b.items {
			got = append(got, describe(t, it))
			bytes += it.bytes()
		}
		if strings.Join(got, " ") != c.want || bytes != b.sentBytes+b.unsentBytes {
			t.Errorf("%s: got %q with %d bytes, want %q with %d", name, got, b.sentBytes+b.unsentBytes, c.want, bytes)
		}
	}
}

// A backend that ignores Erased learns of the loss from a confirmation, which the harness shows as "new".
func TestConfirmationPrecedesEachErased(t *testing.T) {
	for name, c := range map[string]struct {
		leaves        bool
		holder, first string
	}{
		"at its router":   {false, "a", "new@a 1 Aborted"},
		"through a relay": {true, "b", "new@a moving 1 Aborted"},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				first := f.a.subscribe("")
				if c.leaves {
					f.a.leave()
				}
				f.publish(1, 0)

				at, _ := parseToken(first.token)
				if err := f.router(c.holder).byID[at.id].Send(ErasureNotice("t", "", false)); err != nil {
					t.Fatal(err)
				}
				f.publish(1, 0)
				first.received(c.first)

				second := f.c.subscribe(first.token)
				second.received("new@c erased 2")
				f.c.subscribe(first.token).received("new@c erased 2")
				f.c.subscribe(second.token).received("continued@c")
			})
		})
	}
}

// The notice includes five messages, of which the source has delivered one. The successor has not heard of the erasure.
func TestSuccessorContinuesAfterTheNotice(t *testing.T) {
	inFleet(t, func(f *fleet) {
		first := f.a.subscribe("")
		f.a.Erase("t", channel.Position{Epoch: 1, Offset: 5})
		f.a.subscribe(first.token).received("continued@a")

		at, _ := parseToken(first.token)
		se := f.a.byID[at.id]
		se.source.Continue([]*meshv1.TopicPosition{{Topic: "t", Epoch: 1, Offset: 1}, {Topic: "u", Epoch: 1, Offset: 1}})
		m := &routerv1.Message{Topic: "t", Cursor: cursorAt(1)}
		if err := se.Send(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: m}}); err != nil {
			t.Fatal(err)
		}

		f.b.subscribe(first.token).received("new@b erased")
		got := f.b.byID[at.id].source.Positions()
		if len(got) != 2 || got[0].GetOffset() != 5 || got[1].GetOffset() != 1 {
			t.Errorf("got the positions %v, want t at 5 and u at 1", got)
		}
	})
}

func play(t *testing.T, b *backlog, step string) {
	t.Helper()
	var err error
	switch step {
	case "attach":
		if _, ok := b.attach(0); !ok {
			t.Error("the first token does not continue")
		}
	case "take":
		_, err = b.take(b.reader, retention{bytes: 1 << 20}, nil)
	case "move":
		b.items = b.contents().items
	case "resume-a", "resume-b":
		err = b.add(resumed(strings.TrimPrefix(step, "resume-"), cursorAt(0), true))
	case "skip": // the source has noticed the erasure itself
		err = b.add(ErasureNotice("a", cursorAt(3), true))
	case "a-typing": // it skips the history
		m := &routerv1.Message{Topic: "a", Event: step}
		err = b.add(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: m}})
	case "skip5":
		err = b.add(ErasureNotice("a", cursorAt(5), true))
	case "clear":
		clearUpTo(b, "a", 3)
	case "clear-c":
		clearUpTo(b, "c", 3)
	case "clear5":
		clearUpTo(b, "a", 5)
	case "begin5": // Erase has not searched this backlog yet
		b.erasures.add("a", channel.Position{Epoch: 1, Offset: 5})
	default:
		m := &routerv1.Message{Topic: step[:1], Event: step, Cursor: cursorAt(uint64(step[1] - '0'))}
		err = b.add(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: m}})
	}
	if err != nil {
		t.Errorf("%s: %v", step, err)
	}
}

func clearUpTo(b *backlog, topic string, offset uint64) {
	e := b.erasures.add(topic, channel.Position{Epoch: 1, Offset: offset})
	b.erase(topic, e.head)
	b.erasures.finish(topic, e)
}

func describe(t *testing.T, it item) string {
	t.Helper()
	var r routerv1.SubscribeResponse
	if err := proto.Unmarshal(it.encoded, &r); err != nil {
		t.Fatal(err)
	}

	switch {
	case r.GetErased().GetTopic() == "a":
		return "erased"
	case r.GetResumed().GetTopic() == "a" && !r.GetResumed().GetRecovered():
		return "gap"
	}
	return cmp.Or(r.GetMessage().GetEvent(), "-")
}

func cursorAt(offset uint64) string { return channel.Position{Epoch: 1, Offset: offset}.String() }

// Each backlog has the message, so its mark shows whether the backlog was searched.
func TestEraseSearchesOnlyTheSubscriptionsOfItsTopic(t *testing.T) {
	for pattern, want := range map[string]bool{"a": true, "a*": true, "*": true, "b": false, "ab": false, "ab*": false} {
		s := New(Config{QueueBytes: 1 << 20})
		b := newBacklog(s.memory)
		request := &routerv1.SubscribeRequest{Topics: []*routerv1.TopicSubscription{{Pattern: "other"}, {Pattern: pattern}}}
		s.byID["id"] = &session{request: request, backlog: b}
		play(t, b, "a1")

		s.Erase("a", channel.Position{Epoch: 1, Offset: 3})
		if got := b.items[0].erased; got != want {
			t.Errorf("the backlog of %q was searched: %t, want %t", pattern, got, want)
		}
	}
}
