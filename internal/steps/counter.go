package steps

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// maxCauses bounds the reasons of a step, because some contain text of a client.
const maxCauses = 16

// Counter counts the results of one step. The zero value is ready, and nil counts nothing. All
// methods may be called concurrently.
type Counter struct {
	// Attempts replaces [Counter.Worked] where the attempts since the start are counted already, each
	// after its call of [Counter.Failed]. Set it before the first use.
	Attempts func() uint64

	fresh atomic.Uint64 // successes since the last report

	mu     sync.Mutex // guards the fields below
	total  uint64     // successes until the last report
	failed uint64     // since the start
	worked window
	topic  string
	causes map[string]*cause
}

// cause counts the failures for one reason.
type cause struct {
	window

	example   string
	described time.Time
}

// Worked counts a success with one atomic addition. Only the first one after a report keeps its topic.
func (c *Counter) Worked(topic string) {
	if c == nil {
		return
	}
	sinceReport := c.fresh.Add(1)
	if sinceReport > 1 {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.topic = excerpt(topic)
}

// Failed counts a failure. It calls example at most once per second for each reason, under its lock.
// The example must contain no secret.
func (c *Counter) Failed(reason string, example func() string) {
	if c == nil {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.causes == nil {
		c.causes = map[string]*cause{}
	}
	if c.causes[reason] == nil && len(c.causes) >= maxCauses {
		reason = "other"
	}
	k, now := c.causes[reason], time.Now()
	if k == nil {
		k = &cause{}
		c.causes[strings.Clone(reason)] = k
	}

	k.add(now, 1)
	c.failed++
	if now.Sub(k.described) >= time.Second {
		k.example, k.described = excerpt(example()), now
	}
}

// Report returns the counts, without a name. Successes since the last report count as recent.
func (c *Counter) Report() *adminv1.Step {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := time.Now()
	total := c.total + c.fresh.Swap(0)
	if c.Attempts != nil {
		// The successes are the attempts without the failures. A failure is counted before its attempt, so that
		// difference can be too small for a moment, but the successes must not decrease.
		attemptsAtLeast := c.total + c.failed
		attempts := max(attemptsAtLeast, c.Attempts())
		total = attempts - c.failed
	}
	c.worked.add(now, total-c.total)
	c.total = total

	maps.DeleteFunc(c.causes, func(_ string, k *cause) bool { return k.sum(now) == 0 })
	step := &adminv1.Step{Worked: c.worked.sum(now), HasWorked: total > 0, Topic: c.topic}
	for reason, k := range c.causes {
		step.Failures = append(step.Failures, &adminv1.StepFailures{Reason: excerpt(reason), Count: k.sum(now), Example: k.example})
	}
	return step
}

// excerpt returns a copy of the beginning of text, as valid UTF-8.
func excerpt(text string) string { return strings.ToValidUTF8(fmt.Sprintf("%.500s", text), "?") }
