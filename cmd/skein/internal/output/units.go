package output

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
)

// Text output shows these numbers in words, and JSON output as they are.
type (
	// Milliseconds is a duration.
	Milliseconds uint64
	// Seconds is a duration.
	Seconds float64
	// Ago is the time since an event, in seconds.
	Ago float64
	// Percent is a share.
	Percent uint32
)

// InMilliseconds converts a duration of the API.
func InMilliseconds(d *durationpb.Duration) Milliseconds {
	return Milliseconds(max(d.AsDuration().Milliseconds(), 0))
}

// String implements [fmt.Stringer].
func (m Milliseconds) String() string { return Span(time.Duration(min(m, 1<<40)) * time.Millisecond) }

// String implements [fmt.Stringer].
func (s Seconds) String() string {
	return Span(time.Duration(float64(s) * float64(time.Second)).Round(time.Second))
}

// String implements [fmt.Stringer].
func (a Ago) String() string { return Seconds(a).String() + " ago" }

// String implements [fmt.Stringer].
func (p Percent) String() string { return fmt.Sprintf("%d%%", uint32(p)) }

// Uptime formats the age of a process. Its incarnation is its start time in milliseconds.
// The result is "" if the incarnation is not a plausible time.
func Uptime(incarnation uint64, now time.Time) string {
	d := now.Sub(time.UnixMilli(int64(incarnation))) //nolint:gosec // a time
	if incarnation == 0 || d < 0 || d > 20*365*24*time.Hour {
		return ""
	}
	return Span(d)
}

// Span is a duration that is not negative, in two units at most.
func Span(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd%02dh", int(d.Hours())/24, int(d.Hours())%24)
}

// View formats the hash of a view.
func View(hash uint64) string { return fmt.Sprintf("%016x", hash) }

// Words turns an enum value such as STATE_READY into "ready".
func Words(value fmt.Stringer, prefix string) string {
	return strings.ToLower(strings.TrimPrefix(value.String(), prefix))
}

// Counted returns a number with its noun in singular or plural.
func Counted[N int | int64 | uint32 | uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
