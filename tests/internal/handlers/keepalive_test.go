//go:build e2e

package handlers

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var (
	aimTime   = flag.Duration("aim", 80*time.Second, "for how long calls are aimed at the keep-alive times")
	onlySites = flag.String("sites", "", "pattern for the names of the sites at which calls are aimed")
)

// Each lane has its own URL, and so its own connections. The first one makes joins, and the others pushes.
const lanes = 5

// A request fails if it is sent in the last round trip before an idle connection closes. So the clients pause for a
// little less than each time of a site, between other pauses from which a router can learn.
func TestCallsAreAimedAtKeepAliveTimes(t *testing.T) {
	to := routes{targets: map[string]string{}, trusted: filepath.Join(t.TempDir(), "all.pem")}
	var running []*runningSite
	var certificates []byte
	for _, s := range sites {
		if !regexp.MustCompile(*onlySites).MatchString(s.name) {
			continue
		}
		r := s.start(t)
		running = append(running, r)

		certificate, err := os.ReadFile(r.backend.file("cert.pem"))
		must(t, err)
		certificates = append(certificates, certificate...)

		link := distant(t, r.backend.address)
		for n := range lanes {
			to.targets[r.namespace(n)] = fmt.Sprintf("%s://%s/%d", r.backend.scheme, link, n)
		}
	}
	must(t, os.WriteFile(to.trusted, certificates, 0o600))
	sides := untraced.startBoth(t, to)
	sideBySide(t, running, func(t *testing.T, r *runningSite) { r.judge(t, sides) })
}

// sideBySide runs subtests that only wait, so that they do not count towards the limit of parallel tests.
func sideBySide[T fmt.Stringer](t *testing.T, cases []T, test func(*testing.T, T)) {
	var running sync.WaitGroup
	for _, c := range cases {
		running.Go(func() { t.Run(c.String(), func(t *testing.T) { test(t, c) }) })
	}
	running.Wait()
}

func (s site) String() string { return s.name }

func (s site) namespace(lane int) string { return fmt.Sprint(s.name, "-lane", lane) }

// score has the results of one release at one site.
type score struct {
	pushes                   sync.Map // whether each has succeeded, by its event
	joins, failedJoins       atomic.Int64
	afterPause, warm, joined atomic.Int64 // pushes after 2 s or more, those without a handshake, and such joins
}

// lane is a client that aims its calls.
type lane struct {
	*client

	site   site
	number int
	random *rand.Rand // the same for both releases
	score  *score
	calls  int
}

func (r *runningSite) judge(t *testing.T, sides [2]*side) {
	var scores [2]score
	var all []*lane
	for i, s := range sides {
		for n := range lanes {
			random := rand.New(rand.NewPCG(*seed, uint64(n)))
			all = append(all, &lane{s.connect(t, r.namespace(n)), r.site, n, random, &scores[i], 0})
		}
	}
	each := func(step func(*lane)) {
		var running sync.WaitGroup
		for _, l := range all {
			running.Go(func() { step(l) })
		}
		running.Wait()
	}

	each((*lane).begin)
	if r.restart == "" {
		each(func(l *lane) { l.aim(*aimTime) })
	} else {
		each(func(l *lane) { l.aim(*aimTime / 3) })
		r.first.Kill(t)
		r.backend.launch(t, r.restart, r.backend.address)
		<-time.After(2 * roundTrip) // a push within a round trip of the restart may fail
		each(func(l *lane) { l.aim(*aimTime / 2) })
	}

	var found failures
	for i, s := range sides {
		pushes, failed := checkArrivals(t, r.backend.requests(t, s), &scores[i].pushes)
		found.pushes[i] = pushes + float64(scores[i].joins.Load())
		found.failed[i] = failed + float64(scores[i].failedJoins.Load())
	}
	r.report(t, found, &scores)
}

func (s site) report(t *testing.T, found failures, scores *[2]score) {
	released, current := &scores[0], &scores[1]
	t.Logf("%s: failed calls: %.0f of %.0f in the release, %.0f of %.0f now; "+
		"of %d pushes after a pause, warm: %d and %d; warm joins: %d and %d",
		s.name, found.failed[0], found.pushes[0], found.failed[1], found.pushes[1], current.afterPause.Load(),
		released.warm.Load(), current.warm.Load(), released.joined.Load(), current.joined.Load())

	switch {
	case s.byChance:
		found.compare(t, s.name)
	case !s.deceives && found.failed[1] > found.failed[0]:
		t.Error("more calls fail than in the release")
	}
	if s.warm && current.warm.Load() == 0 {
		t.Error("each push after a pause has waited for a handshake")
	}
}

// begin joins. Most lanes then show steady traffic, whereas the last one is calm from its start.
func (l *lane) begin() {
	l.expect("phx_join", script{})
	if l.number < lanes-1 {
		for range 6 {
			l.callAfter(300 * time.Millisecond)
		}
	}
}

// aim makes calls until its pauses add up to the given time.
func (l *lane) aim(left time.Duration) {
	for step := l.number; ; step++ {
		closes := time.Duration(l.site.closes[step%len(l.site.closes)] * float64(time.Second))
		pause := closes - time.Duration((0.2+0.7*l.random.Float64())*float64(roundTrip))

		// The even lanes begin with an aimed call, when nothing has shown the router that time yet.
		first := step == l.number
		switch choice := l.random.IntN(5); {
		case first && l.number%2 == 0:
		case first, choice == 0:
			pause = min(closes/2, 10*time.Second) + time.Second/10
		case choice == 1:
			pause = closes + time.Second
		}

		if pause > left {
			return
		}
		left -= pause + roundTrip
		l.callAfter(pause)
	}
}

func (l *lane) callAfter(pause time.Duration) {
	l.rest(pause)
	l.calls++
	id := fmt.Sprint(l.number, "-", l.calls)
	paused := pause >= 2*time.Second

	began := time.Now()
	if l.number == 0 {
		ok := succeeded(l.call(l.topic+id, "phx_join", script{}))
		l.score.joins.Add(1)
		count(&l.score.failedJoins, !ok)
		count(&l.score.joined, paused && time.Since(began) < 2*roundTrip)
		return
	}

	ok := succeeded(l.call(l.topic, id, respond(200, `{"reply":{"status":"ok"}}`)))
	l.score.pushes.Store(id, ok)
	count(&l.score.afterPause, paused)
	count(&l.score.warm, ok && paused && time.Since(began) < 2*roundTrip)
}

func count(counter *atomic.Int64, applies bool) {
	if applies {
		counter.Add(1)
	}
}
