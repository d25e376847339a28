package bench

import (
	"context"
	"time"

	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/internal/wait"
)

// pace sends messages of all publishers at a rate.
type pace struct {
	publishers []*publisher
	senders    []sender // one per publisher
	rate       float64  // of all publishers together; 0 sends as fast as the windows allow
	window     int
	clock      func() time.Duration
	alarm      *rawio.Alarm
}

// run publishes for the given duration, or until ctx ends.
func (p *pace) run(ctx context.Context, duration time.Duration) {
	if p.rate > 0 {
		p.steady(ctx, duration)
	} else {
		p.flatOut(ctx, duration)
	}
}

// scheduled returns the number of messages of a run with a fixed rate.
func scheduled(rate float64, duration time.Duration) int { return max(1, int(rate*duration.Seconds())) }

// steady sends message k at the time k/rate. The publishers take turns. If the window of
// a publisher is full, its message is omitted and the measured rate is lower.
func (p *pace) steady(ctx context.Context, duration time.Duration) {
	began := p.clock()
	total := scheduled(p.rate, duration)
	for k := 0; k < total && ctx.Err() == nil; {
		now := p.clock()
		due := min(total, 1+int((now-began).Seconds()*p.rate))
		for ; k < due; k++ {
			p.sendTo(k%len(p.publishers), 1)
		}

		next := began + time.Duration(min(float64(k)/p.rate, duration.Seconds())*float64(time.Second))
		if err := p.alarm.Sleep(next - p.clock()); err != nil && ctx.Err() == nil {
			p.publishers[k%len(p.publishers)].fail(err)
			return
		}
	}

	wait.Sleep(ctx, began+duration-p.clock())
}

// flatOut always sends as many messages as the windows allow.
func (p *pace) flatOut(ctx context.Context, duration time.Duration) {
	for end := p.clock() + duration; p.clock() < end && ctx.Err() == nil; {
		sent := false
		for i := range p.publishers {
			hadRoom := p.sendTo(i, p.window)
			sent = hadRoom || sent
		}
		if !sent {
			wait.Sleep(ctx, 200*time.Microsecond)
		}
	}
}

// sendTo sends up to n messages of one publisher, limited by its window.
func (p *pace) sendTo(i, n int) bool {
	publisher := p.publishers[i]
	n = min(n, publisher.room(p.window))
	if n == 0 {
		return false
	}

	stamps := make([]stamp, n)
	for j := range stamps {
		stamps[j] = publisher.begin(p.clock())
	}
	if err := p.senders[i].send(stamps); err != nil {
		publisher.fail(err)
	}
	return true
}
