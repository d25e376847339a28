package handover

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

var testID = strings.Repeat("A", idLength)

// A reader that returns with any of its tokens, at this router or another one, gets exactly the responses after it,
// or is rejected. It is never rejected for responses that fit into the memory for sent ones.
func TestBacklogContinuesAfterATokenOrRejectsIt(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const mostBytes = overhead + 50 // of one response
		keep := rapid.IntRange(0, 10).Draw(t, "responses to keep")
		b := newBacklog(newMemory(0))
		reader, _ := b.attach(0)
		var added, seen, furthest uint64
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				added++
				message := &routerv1.Message{Event: strconv.FormatUint(added, 10)}
				kind := &routerv1.SubscribeResponse_Message{Message: message}
				b.hurry()
				if err := b.add(&routerv1.SubscribeResponse{Kind: kind}); err != nil {
					t.Fatal(err)
				}
			},
			"take": func(t *rapid.T) {
				r, err := b.take(reader, retention{bytes: keep * mostBytes}, nil)
				if err != nil || (r == nil) != (seen == added) {
					t.Fatalf("after %d of %d responses: got %v and %v", seen, added, r, err)
				}
				if r == nil {
					return
				}
				seen++
				furthest = max(furthest, seen)
				if r := transmitted(t, r); r.GetMessage().GetEvent() != strconv.FormatUint(seen, 10) {
					t.Fatalf("got %v, want response %d", r, seen)
				}
				if b.sentBytes > keep*mostBytes {
					t.Fatalf("it keeps %d bytes, want at most %d", b.sentBytes, keep*mostBytes)
				}
			},
			"return": func(t *rapid.T) {
				earlier := rapid.Uint64Range(0, seen).Draw(t, "position")
				next, ok := b.attach(earlier)
				if !ok && furthest-earlier <= uint64(keep) {
					t.Fatalf("position %d of %d is rejected, want the last %d", earlier, furthest, keep)
				}
				if ok {
					reader, seen = next, earlier
				}
			},
			"move": func(t *rapid.T) {
				copied := b.contents()
				b = newBacklog(newMemory(0))
				for _, it := range copied.items {
					if err := b.add(transmitted(t, it.response())); err != nil {
						t.Fatal(err)
					}
				}
				b.restore(copied.forgotten, copied.sent, nil)
				var ok bool
				if reader, ok = b.attach(seen); !ok {
					t.Fatalf("position %d is rejected after a move", seen)
				}
			},
		})
		if _, ok := b.attach(added + 1); ok {
			t.Fatalf("position %d is accepted after %d responses", added+1, added)
		}
	})
}

func TestBacklogDoesNotDecodeWhatItSends(t *testing.T) {
	b := newBacklog(newMemory(0))
	message := &routerv1.Message{Topic: "room:1", Event: "said", Cursor: "s:1f8k:42"}
	r := &routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: message}}
	got := testing.AllocsPerRun(1000, func() {
		added := b.add(r)
		if _, err := b.take(0, retention{bytes: keptBytes}, nil); added != nil || err != nil {
			t.Fatal(errors.Join(added, err))
		}
	})
	if got > 2 {
		t.Errorf("got %v allocations, want one for the encoding and one for the response", got)
	}
}

func FuzzToken(f *testing.F) {
	for _, token := range []string{"", testID + ".0", testID + ".18446744073709551616", testID + ".", ".1", "s:1f8k:42"} {
		f.Add(token)
	}
	f.Fuzz(func(t *testing.T, token string) {
		at, ok := parseToken(token)
		if !ok || token == "" {
			if at != (position{}) {
				t.Fatalf("%q: got %v, want no position", token, at)
			}
			return
		}
		if again, ok := parseToken(*at.token()); !ok || again != at {
			t.Fatalf("%q: got %v from its own token, want %v", token, again, at)
		}
	})
}
