package uplink

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestTallyRevealsAMissedDisconnectOnce(t *testing.T) {
	started := time.Unix(1000, 0)
	now, hour := started.Add(time.Minute), durationpb.New(time.Hour)
	for name, c := range map[string]struct {
		tally *meshv1.Tally
		want  Missed
	}{
		"the call has arrived":          {&meshv1.Tally{Router: "r1", Latest: 7, LatestWithoutUser: 7}, missedNone},
		"a later call has failed":       {&meshv1.Tally{Router: "r1", Latest: 6}, missedNone},
		"a user's call is missing":      {&meshv1.Tally{Router: "r1", Latest: 8, LatestWithoutUser: 7}, MissedUsers},
		"a call for guests is missing":  {&meshv1.Tally{Router: "r1", Latest: 9, LatestWithoutUser: 8}, MissedGuests},
		"the edge never met the router": {&meshv1.Tally{Router: "r1", Incarnation: 2, Latest: 1}, MissedUsers},
		"the edge has started since":    {&meshv1.Tally{Router: "r2", Latest: 1, Age: hour}, missedNone},
	} {
		l := newDisconnectTracker(started)
		l.arrived(&meshv1.Tally{Router: "r1", Latest: 7})
		for _, want := range []Missed{c.want, missedNone} {
			if got := l.compare([]*meshv1.Tally{c.tally}, now); got != want {
				t.Errorf("%s: got %d, want %d", name, got, want)
			}
		}
	}
}

func TestBufferedMessagesDoNotHideAPause(t *testing.T) {
	now := time.Unix(1000, 0)
	l := newDisconnectTracker(now)
	router := ring.Member{ID: "r1", Incarnation: 1}

	now = now.Add(awayTime)
	first := l.hear(router, now)
	now = now.Add(awayTime)
	l.answered(router, first, now)
	if !l.away {
		t.Error("a response from before the second pause has ended the silence")
	}

	l.answered(router, l.hear(router, now), now)
	if l.away {
		t.Error("the edge is still away after the response")
	}
}

func TestRouterThatIsLostAfterASilenceMayHaveTakenItsTally(t *testing.T) {
	lost, other := ring.Member{ID: "r1", Incarnation: 1}, ring.Member{ID: "r2", Incarnation: 1}
	for name, c := range map[string]struct {
		silence   time.Duration
		meanwhile func(l *disconnectTracker, now time.Time)
		want      Missed
	}{
		"the edge has seen the crash": {time.Second, func(l *disconnectTracker, now time.Time) { l.closed(lost, now) }, missedNone},
		"it reads a heartbeat and the end after a pause": {awayTime, func(l *disconnectTracker, now time.Time) {
			l.hear(lost, now)
			l.closed(lost, now)
		}, MissedUnknown},
		"only another router has responded": {awayTime, func(l *disconnectTracker, now time.Time) {
			l.answered(other, l.hear(other, now), now)
		}, MissedUnknown},
		"the router has responded": {awayTime, func(l *disconnectTracker, now time.Time) {
			l.answered(other, l.hear(other, now), now)
			l.answered(lost, l.hear(lost, now), now)
		}, missedNone},
		"it has accepted a new stream": {awayTime, func(l *disconnectTracker, now time.Time) { l.met(lost, now) }, missedNone},
	} {
		now := time.Unix(1000, 0)
		l := newDisconnectTracker(now)
		l.hear(lost, now)

		now = now.Add(c.silence)
		c.meanwhile(l, now)
		if got := l.review([]member{{ID: "r1", Incarnation: 1, State: cluster.StateJoining}}, now); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
