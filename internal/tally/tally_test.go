package tally

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestNumbersOnlyRiseAndEachChangeIsSentOnce(t *testing.T) {
	var list List
	var sent Cursor
	now := time.Unix(1000, 0)

	for i, step := range []struct{ latest, withoutUser, wantLatest, wantWithoutUser uint64 }{
		{latest: 5, wantLatest: 5},
		{latest: 5},
		{latest: 4},
		{latest: 3, withoutUser: 3, wantLatest: 5, wantWithoutUser: 3},
		{latest: 6, wantLatest: 6, wantWithoutUser: 3},
	} {
		changed := list.Merge(&meshv1.Tally{Router: "r", Latest: step.latest, LatestWithoutUser: step.withoutUser}, now)
		got := list.Changes(&sent, now.Add(time.Second))
		if step.wantLatest == 0 {
			if changed || got != nil {
				t.Errorf("step %d: got %t and %v, want no change", i, changed, got)
			}
			continue
		}

		want := &meshv1.Tally{
			Router: "r", Latest: step.wantLatest, LatestWithoutUser: step.wantWithoutUser,
			Age: durationpb.New(time.Second),
		}
		if !changed || len(got) != 1 || !proto.Equal(got[0], want) {
			t.Errorf("step %d: got %t and %v, want %v", i, changed, got, want)
		}
	}
}

func TestForgottenTallyIsNoNews(t *testing.T) {
	var list List
	now := time.Unix(1000, 0)
	oldest := &meshv1.Tally{Router: "old", Latest: 1, Age: durationpb.New(time.Hour)}
	list.Merge(oldest, now)
	for incarnation := range uint64(Max) {
		list.Merge(&meshv1.Tally{Router: "r", Incarnation: incarnation, Latest: 1}, now)
	}

	changed := list.Merge(oldest, now)
	if changed || list.Has(Process(oldest)) || len(list.All(now)) != Max {
		t.Errorf("got a change %t and %d tallies, want none and %d", changed, len(list.All(now)), Max)
	}
}
