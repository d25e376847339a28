package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// Limits for topics with their own ratio.
const (
	MaxTopicRatios = 100
	MaxTopicName   = 1024 // bytes
)

// TopicRatio is the share of messages of some topics that begin a trace.
type TopicRatio struct {
	Topics string    // a topic, or a prefix of topics followed by a star
	Ratio  float64   // 0 to 1
	Until  time.Time // end of a temporary ratio; zero for a configured one
}

// ParseTopicRatio parses "TOPIC=RATIO". The topic may contain equals signs.
func ParseTopicRatio(text string) (TopicRatio, error) {
	topics, number, found := strings.CutLast(text, "=")
	if !found {
		return TopicRatio{}, fmt.Errorf("%.80q is not TOPIC=RATIO, such as room:*=0.5", text)
	}

	ratio, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return TopicRatio{}, fmt.Errorf("%.80q: %.20q is not a number from 0 to 1", text, number)
	}

	r := TopicRatio{Topics: topics, Ratio: ratio}
	return r, r.Validate()
}

// Validate reports why r is invalid.
func (r TopicRatio) Validate() error {
	switch {
	case r.Topics == "" || len(r.Topics) > MaxTopicName:
		return fmt.Errorf("topics: must have 1 to %d bytes, got %d", MaxTopicName, len(r.Topics))
	case !(r.Ratio >= 0 && r.Ratio <= 1): // the negation also rejects NaN
		return fmt.Errorf("%.80q: %v is not between 0 and 1", r.Topics, r.Ratio)
	}
	return nil
}

// rank returns how specific the topics are. A longer pattern ranks higher, and its star counts as half a character, so
// that room:1 precedes room:*.
func (r TopicRatio) rank() int {
	if strings.HasSuffix(r.Topics, "*") {
		return 2*len(r.Topics) - 1
	}
	return 2 * len(r.Topics)
}

// compare sorts ratios by their precedence: the more specific topics first, and for the
// same topics the temporary ratio first.
func (r TopicRatio) compare(other TopicRatio) int {
	return cmp.Or(cmp.Compare(other.rank(), r.rank()), cmp.Compare(r.Topics, other.Topics), other.Until.Compare(r.Until))
}

func (r TopicRatio) matches(topic string) bool {
	if prefix, ok := strings.CutSuffix(r.Topics, "*"); ok {
		return strings.HasPrefix(topic, prefix)
	}
	return r.Topics == topic
}

// Sampling decides which messages begin a trace: a share of all messages, and other
// shares for some topics. These are configured or set temporarily. All methods may be
// called concurrently.
type Sampling struct {
	// Static after construction.
	ratio         float64
	ignoresParent bool      // the trace id alone decides, in every process
	collector     *optional // nil unless the collector is optional

	topics atomic.Pointer[[]TopicRatio] // in the order of precedence; nil if there are none

	mu sync.Mutex // held while topics are changed
}

// NewSampling returns a sampling with a ratio from 0 to 1 for all topics without their
// own ratio. If two ratios are for the same topics, the later one counts.
func NewSampling(ratio float64, topics ...TopicRatio) (*Sampling, error) {
	s := &Sampling{ratio: ratio}
	for _, t := range topics {
		if err := s.put(t); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Set sets a ratio for topics for the duration d. It replaces an earlier temporary ratio, and takes precedence over a
// configured one. The longest pattern that matches a topic counts, and a whole name takes precedence over a pattern of
// the same length. Messages of a trace that is already recorded are always recorded.
func (s *Sampling) Set(topics string, ratio float64, d time.Duration) error {
	return s.put(TopicRatio{Topics: topics, Ratio: ratio, Until: time.Now().Add(d)})
}

func (s *Sampling) put(r TopicRatio) error {
	if err := r.Validate(); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	next := append(s.without(r.Topics, !r.Until.IsZero()), r)
	if len(next) > MaxTopicRatios {
		return fmt.Errorf("limit of %d topic ratios reached; reset one first", MaxTopicRatios)
	}

	slices.SortFunc(next, TopicRatio.compare)
	s.topics.Store(&next)
	return nil
}

// Reset restores the configured ratio of topics.
func (s *Sampling) Reset(topics string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.without(topics, true)
	s.topics.Store(&next)
	if len(next) == 0 {
		s.topics.Store(nil)
	}
}

// Ratio returns the ratio for topics without their own.
func (s *Sampling) Ratio() float64 { return s.ratio }

// Topics returns the current ratios of topics, in the order of precedence. The slice
// belongs to the caller.
func (s *Sampling) Topics() []TopicRatio {
	// No ratio has empty topics, so without removes only the ratios that have ended.
	return slices.CompactFunc(s.without("", false), func(a, b TopicRatio) bool { return a.Topics == b.Topics })
}

// without returns a copy of the ratios that have not ended. It omits one ratio of the
// given topics: the temporary or the configured one.
func (s *Sampling) without(topics string, temporary bool) []TopicRatio {
	var left []TopicRatio
	now := time.Now()
	if all := s.topics.Load(); all != nil {
		for _, r := range *all {
			isTemporary := !r.Until.IsZero()
			omitted := r.Topics == topics && isTemporary == temporary
			if !r.over(now) && !omitted {
				left = append(left, r)
			}
		}
	}
	return left
}

func (r TopicRatio) over(now time.Time) bool { return !r.Until.IsZero() && !now.Before(r.Until) }

// begins reports whether to begin a trace for a message that is not recorded so far.
// inOtherTrace is set if the message belongs to a trace that is not recorded. In this case,
// only a topic with its own ratio can begin another trace.
func (s *Sampling) begins(topic string, inOtherTrace bool) bool {
	ratio, own := s.of(topic)
	if inOtherTrace && !own {
		return false
	}
	return ratio > 0 && rand.Float64() < ratio //nolint:gosec // the selection need not be secret
}

// of returns the ratio of a topic, and whether the topic has its own.
func (s *Sampling) of(topic string) (ratio float64, own bool) {
	all := s.topics.Load()
	if all == nil || topic == "" {
		return s.ratio, false
	}

	var now time.Time
	for _, r := range *all {
		if !r.matches(topic) {
			continue
		}
		if now.IsZero() && !r.Until.IsZero() {
			now = time.Now()
		}
		if !r.over(now) {
			return r.Ratio, true
		}
	}
	return s.ratio, false
}

// chosen marks a context whose next root span is recorded.
type chosen struct{}

// choice is the sampler of root spans. It records the spans that [Tracer.Begin] selected, and
// drops those of work that it did not select. For all other root spans, such as calls from backends,
// it uses the general ratio.
type choice struct{ sdktrace.Sampler }

// ShouldSample implements [sdktrace.Sampler].
func (c choice) ShouldSample(p sdktrace.SamplingParameters) sdktrace.SamplingResult {
	if p.ParentContext.Value(chosen{}) != nil {
		return sdktrace.SamplingResult{Decision: sdktrace.RecordAndSample}
	}
	if IsDecided(p.ParentContext) {
		return sdktrace.SamplingResult{Decision: sdktrace.Drop}
	}
	return c.Sampler.ShouldSample(p)
}

// sampler returns the sampler that a tracer provider needs for [Tracer.Begin].
func (s *Sampling) sampler() sdktrace.Sampler {
	if s.ignoresParent {
		return worthwhile{sdktrace.TraceIDRatioBased(s.ratio), s.collector}
	}
	return worthwhile{sdktrace.ParentBased(choice{sdktrace.TraceIDRatioBased(s.ratio)}), s.collector}
}

// worthwhile begins no trace while the collector is absent, and none for the calls that serve the fleet itself.
// Services, the dashboard and the command line repeat those all the time, which would bury the traces of messages.
type worthwhile struct {
	sdktrace.Sampler

	collector *optional
}

// ShouldSample implements [sdktrace.Sampler].
func (w worthwhile) ShouldSample(p sdktrace.SamplingParameters) sdktrace.SamplingResult {
	parent := trace.SpanContextFromContext(p.ParentContext)
	if !parent.IsSampled() && (w.collector.absent() || IsInternal(p.Name)) {
		return sdktrace.SamplingResult{Decision: sdktrace.Drop, Tracestate: parent.TraceState()}
	}

	result := w.Sampler.ShouldSample(p)
	// Each row of an outbox has its own trace, so that of a reader's call would be empty. The router still needs
	// the decision, which it sees on a span that is recorded, but not exported.
	isReader := strings.HasPrefix(p.Name, "skein.router.v1.Outbox")
	if isReader && !parent.IsSampled() && result.Decision == sdktrace.RecordAndSample {
		result.Decision = sdktrace.RecordOnly
	}
	return result
}

// choose returns ctx without its span. The next root span in this context is recorded.
func choose(ctx context.Context) context.Context {
	return context.WithValue(trace.ContextWithSpanContext(ctx, trace.SpanContext{}), chosen{}, true)
}

// parseTopicRatios parses a list and returns all errors in it.
func parseTopicRatios(list []string) ([]TopicRatio, error) {
	var all []TopicRatio
	var errs []error
	for _, text := range list {
		r, err := ParseTopicRatio(text)
		if err != nil {
			errs = append(errs, fmt.Errorf("trace-topics: %w", err))
			continue
		}
		all = append(all, r)
	}

	if len(all) > MaxTopicRatios {
		errs = append(errs, fmt.Errorf("trace-topics: at most %d, got %d", MaxTopicRatios, len(all)))
	}
	return all, errors.Join(errs...)
}
