package handover

import (
	"fmt"
	"strings"
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// The result is the number of forgotten responses, and the others.
func TestEarlierRoutersGetWhatTheyCanAnnounce(t *testing.T) {
	for name, c := range map[string]struct {
		erased, resumed, stopping bool
		seen                      uint64
		want                      string
	}{
		"0.12.0":                    {seen: 3, want: "5 b3"},
		"0.13.0":                    {erased: true, seen: 3, want: "3 ok:b1 b2 erased:a gap:a3 b3"},
		"0.13.0, behind the loss":   {erased: true, seen: 5, want: "5 b3"},
		"0.13.0, without the token": {erased: true, stopping: true, seen: 3, want: "0 ok:b0 b1 b2 gap:a3 b3"},
		"today":                     {erased: true, resumed: true, seen: 3, want: "0 ok:b0 b1 b2 gap:a3 b3"},
	} {
		se := &session{id: strings.Repeat("x", idLength)}
		se.backlog = backlogWithCursors(t, "resume-a resume-b b1 b2 a1 b3 clear")
		copied := (&Sessions{stopping: c.stopping}).contentsFor(se, &meshv1.TakeRequest{
			Request: request(*position{se.id, c.seen}.token()), AnnouncesErased: c.erased, AnnouncesResumed: c.resumed,
		})

		var responses []*routerv1.SubscribeResponse
		for _, it := range copied.items {
			responses = append(responses, it.decoded())
		}
		if got := fmt.Sprint(copied.forgotten, summary(responses)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
