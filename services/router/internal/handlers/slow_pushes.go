package handlers

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/loglimit"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// slowPushes remembers the pushes that a backend has answered after their timeout. They succeed, so they soon
// vanish from its health. Unlike a timeout alone, they prove that the backend is slow, and not unreachable.
type slowPushes struct {
	mu     sync.Mutex    // guards the fields below
	count  int           // since the last pause of reportTime
	latest time.Time     // when the latest slow push was answered
	took   time.Duration // by that push
	route  route         // of that push
	lines  loglimit.Allowance
}

// noteSlow records a push whose response has arrived after its timeout.
func (f *flight) noteSlow(ctx context.Context) {
	shouldLog := f.backend.slow.add(f.route, f.took)
	if shouldLog {
		f.log.WarnContext(ctx, "handler needs longer than the timeout of its namespace; raise timeout",
			"call", f.source().String(), "took", f.took, "timeout", f.timeout)
	}
}

// add records a slow push, and reports whether to log it.
func (s *slowPushes) add(r route, took time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	if now.Sub(s.latest) >= reportTime {
		s.count = 0
	}

	s.count++
	s.latest = now
	s.took = took
	s.route = r
	return s.lines.Take(now, reportTime, 1)
}

func (s *slowPushes) findings(target string) []*adminv1.Finding {
	s.mu.Lock()
	defer s.mu.Unlock()

	if time.Since(s.latest) >= reportTime {
		return nil
	}
	return checks.HandlerSlow.Findings(checks.Details{
		Subject: target,
		Text: fmt.Sprintf("%s took %s, but the timeout of the namespace is %s",
			s.route.source(), s.took.Round(time.Millisecond), s.route.timeout),
		Meaning: fmt.Sprintf("The sender of such a push receives timeout, and its channel's later pushes wait. "+
			"Such pushes: %d, the latest %s ago.", s.count, time.Since(s.latest).Round(time.Second)),
		Advice: raiseTimeout,
	})
}
