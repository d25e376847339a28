package checker

import (
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"
)

// Part is something that requests need, and that a test can break.
type Part string

// The parts of a site.
const (
	Routers  Part = "the routers"  // their processes, and the links between them
	Edges    Part = "the edges"    // their processes, and their links to the routers
	Store    Part = "the store"    // of the histories
	Presence Part = "presence"     // its processes, and the links of the routers to them
	Rules    Part = "the settings" // which must be equal at all routers
)

const (
	// ResponseTime is the time in which a process that is ready serves a request or rejects it. The slowest case is
	// a presence instance that has fallen silent, which gRPC notices after 12 s.
	ResponseTime = 15 * time.Second
	// ResumeTime replaces it for a join that reads a history, because the edge first waits for its subscription.
	ResumeTime = 25 * time.Second
	// SettleTime is the time in which a fleet adapts to a repair, or to a fault that it can avoid.
	SettleTime = 15 * time.Second
)

// blames has the words with which an error names a part as its cause.
var blames = map[Part]*regexp.Regexp{ //nolint:gochecknoglobals // a constant table
	Routers:  regexp.MustCompile(`all (other )?routers|cut off|is (leaving|stopping)`),
	Store:    regexp.MustCompile(`history store|Redis`),
	Presence: regexp.MustCompile(`presence instance`),
	Rules:    regexp.MustCompile(`has no history`),
}

// Parts remembers when the parts of a site were broken, and judges the responses to new requests with that. The zero
// value is ready for use. All methods may be called concurrently.
type Parts struct {
	// Extra is by how much failure_timeout exceeds its default, which prolongs [SettleTime]. Set it first.
	Extra time.Duration

	mu      sync.Mutex // guards outages
	outages []*outage
}

type outage struct {
	parts []Part
	end   time.Time // zero while it lasts
}

// Break records that parts are out of order until repair is called.
func (p *Parts) Break(parts ...Part) (repair func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := &outage{parts: parts}
	p.outages = append(p.outages, o)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		o.end = time.Now()
	}
}

// Broken reports whether a part can have affected a request that began at some time.
func (p *Parts) Broken(part Part, since time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.outages, func(o *outage) bool {
		return slices.Contains(o.parts, part) && (o.end.IsZero() || since.Sub(o.end) < SettleTime+p.Extra)
	})
}

// Response is the end of a request to a process that was ready.
type Response struct {
	Began     time.Time
	Limit     time.Duration
	Needs     []Part
	Error     string // empty if the request was served
	Retryable bool
}

// Judge returns an error unless a request that has just ended was served in time, or failed in time with a retryable
// error that is true. A request that needs only working parts must be served.
func (p *Parts) Judge(r Response) error {
	broken := func(part Part) bool { return p.Broken(part, r.Began) }
	switch {
	case time.Since(r.Began) >= r.Limit:
		return fmt.Errorf("no response within %s: %s", r.Limit, r.Error)
	case r.Error == "":
		return nil
	case !slices.ContainsFunc(r.Needs, broken):
		return fmt.Errorf("failed although %q work: %s", r.Needs, r.Error)
	case !r.Retryable && !blames[Rules].MatchString(r.Error): // only an operator can repair the settings
		return fmt.Errorf("the error is not retryable: %s", r.Error)
	}
	for part, words := range blames {
		if words.MatchString(r.Error) && !broken(part) {
			return fmt.Errorf("the error blames %s, wrongly: %s", part, r.Error)
		}
	}
	return nil
}
