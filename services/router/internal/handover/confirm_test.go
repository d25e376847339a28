package handover

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// The topics a and b have cursors. The steps are those of [play], and "ok:b1" is a Resumed of b at the offset 1.
func TestEachCursorGetsOneResumedAfterALoss(t *testing.T) {
	const begin = "resume-a resume-b "
	for name, c := range map[string]struct {
		before, after string // steps
		seen          uint64
		want          string
	}{
		"nothing is lost":          {before: begin + "a1 b1", seen: 2, want: "true a1 b1"},
		"the erased were received": {before: begin + "a1 b1 clear", seen: 3, want: "true b1"},
		"erased":                   {before: begin + "b1 a1 b2 a2 clear a4", seen: 3, want: "false ok:b1 b2 gap:a3 a4"},
		"the other topic is quiet": {before: begin + "b1 a1 clear", seen: 3, want: "false ok:b1 gap:a3"},
		"nothing was received":     {before: begin + "a1 b1 clear", want: "false ok:b0 gap:a3 b1"},
		"b has not begun":          {before: "resume-a a1 clear", after: "resume-b", want: "false gap:a3 ok:b0"},
		"noticed by the source":    {before: begin + "a1 skip a4", seen: 2, want: "false ok:b0 gap:a3 a4"},
		"more erased ones follow":  {before: begin + "a1 clear", after: "a2 a4", seen: 2, want: "false ok:b0 gap:a3 a4"},
		"only later ones":          {before: begin + "b1 clear", after: "a1", seen: 2, want: "true b1 aborted"},
		"one received, one later":  {before: begin + "a1 clear", after: "a2", seen: 3, want: "true aborted"},
		"the same loss again":      {before: begin + "a1 clear", after: "skip a4", seen: 2, want: "false ok:b0 gap:a3 a4"},
		"erased, and then moved":   {before: begin + "c1", after: "clear-c move", seen: 2, want: "true aborted"},
		"a second loss": {
			before: begin + "a1 clear", after: "skip5", seen: 2, want: "false ok:b0 gap:a3 aborted",
		},
		"cleared again": {
			before: begin + "a1 clear", after: "clear5 a2 a3 a4", seen: 2, want: "false ok:b0 gap:a3 a4",
		},
		"a message without a cursor precedes the erased one": {
			before: begin + "a-typing a1 clear a4", seen: 2, want: "false ok:b0 gap:a3 a-typing a4",
		},
		"and a second loss follows": {
			before: begin + "a1 a-typing a2 clear", after: "skip5 move", seen: 2,
			want: "false ok:b0 gap:a3 a-typing aborted",
		},
		"during a second call": {before: begin + "a1 a3 clear a4 begin5", seen: 2, want: "false ok:b0 gap:a3 a4"},
	} {
		b := backlogWithCursors(t, c.before)
		reader, _ := b.attach(c.seen)
		first := b.confirm(reader, true)
		for step := range strings.FieldsSeq(c.after) {
			play(t, b, step)
		}

		responses := first.resumed
		var end string
		for b.next < len(b.items) && end == "" {
			r, err := b.take(reader, retention{bytes: 1 << 20}, first.awaited)
			if errors.Is(err, errErased) {
				end = " aborted"
			} else {
				responses = append(responses, transmitted(t, r))
			}
		}
		if got := fmt.Sprint(first.continued, summary(responses), end); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRelayPassesOnOnlyTheGapThatTheBackendAwaits(t *testing.T) {
	inFleet(t, func(f *fleet) {
		b := &backend{t: t, ctx: f.t.Context()}
		withCursor := request("", "t")
		withCursor.Topics[1].Since = new(cursorAt(1))
		go func() { b.ended(f.a.Subscribe(withCursor, b)) }()
		b.received("new@a")
		f.a.leave()

		at, _ := parseToken(b.token)
		for _, want := range []string{"moving gap", "Aborted"} {
			if err := f.b.byID[at.id].Send(resumed("t", cursorAt(5), false)); err != nil {
				t.Fatal(err)
			}
			b.received(want)
		}
	})
}

func backlogWithCursors(t *testing.T, steps string) *backlog {
	t.Helper()
	b := newBacklog(newMemory(1 << 20))
	b.erasures = &erasures{}
	b.cursors = map[string]string{"a": "", "b": ""}
	for step := range strings.FieldsSeq(steps) {
		play(t, b, step)
	}
	return b
}

// summary has a word for each response but heartbeats, each after a space.
func summary(responses []*routerv1.SubscribeResponse) (text string) {
	for _, r := range responses {
		at, _ := channel.ParsePosition(r.GetResumed().GetCursor())
		switch {
		case r.GetMessage() != nil:
			text += " " + r.GetMessage().GetEvent()
		case r.GetErased() != nil:
			text += " erased:" + topicOf(r)
		case r.GetResumed().GetRecovered():
			text += fmt.Sprintf(" ok:%s%d", topicOf(r), at.Offset)
		case r.GetResumed() != nil:
			text += fmt.Sprintf(" gap:%s%d", topicOf(r), at.Offset)
		}
	}
	return text
}
