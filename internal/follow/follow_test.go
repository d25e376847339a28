package follow

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/pkg/channel"
)

// entry parses "a3", message 3 of the log a, or "a3?", the announcement of its position. The log A is a after a
// renewal.
func entry(text string) Entry[string] {
	name, announcement := strings.CutSuffix(text, "?")
	offset, _ := strconv.ParseUint(name[1:], 10, 64)
	epoch := uint64(name[0]) << 32
	if name[0] == 'A' {
		epoch = Renew('a' << 32)
	}
	return Entry[string]{At: channel.Position{Epoch: epoch, Offset: offset}, Announcement: announcement, Message: name}
}

type trace []string

func (t *trace) Deliver(m string) { *t = append(*t, m) }
func (t *trace) Stray(m string)   { *t = append(*t, "stray:"+m) }
func (t *trace) Lost(missed bool) {
	*t = append(*t, map[bool]string{true: "missed", false: "replaced"}[missed])
}

// In a script, "!" interrupts, and "a2,a3=a4" ends a read with two messages and the head a4.
func TestFollower(t *testing.T) {
	for name, c := range map[string]struct{ script, want string }{
		"repetitions":                     {"a1 a2 a2 a1 a2? a3", "a1 a2 a3"},
		"a gap":                           {"a1 a3 a4 a2,a3=a3", "a1 read a2 a3 a4"},
		"the last message is missing":     {"a1 a2? a2=a2", "a1 read a2"},
		"several pages":                   {"a1 a5 a2=a5 a3,a4=a5", "a1 read a2 read a3 a4 a5"},
		"a page of another reader":        {"a5 a7 a1,a2=a7 a6=a7", "a5 read read a6 a7"},
		"removed messages":                {"a1 a5 a4,a5=a5", "a1 read missed a4 a5"},
		"removed, but received live":      {"a1 ! a2 a3 a4 a3=a3", "a1 read a2 a3 a4"},
		"an interruption during a read":   {"a1 ! ! =a1 a2=a2", "a1 read read a2"},
		"a new log":                       {"a1 b1 =b1", "a1 read replaced b1"},
		"a new log without its beginning": {"a1 b3 =b3", "a1 read missed b3"},
		"a new log after an interruption": {"a1 ! =b0 b1", "a1 read missed b1"},
		"a new log during a read":         {"a1 ! b1 =a1 =b1", "a1 read read replaced b1"},
		"a burst in a new log":            {"a1 b1 b4,b5=b5 b2 b3 b4 b5", "a1 read replaced b1 b2 b3 b4 b5"},
		"a burst after an announcement":   {"a0? b0? b3=b3 b1 b2 b3", "read replaced b1 b2 b3"},
		"a gap in such a burst":           {"a1 b1 b4,b5=b5 b3 b4,b5=b5", "a1 read replaced b1 read missed b3 b4 b5"},
		"the end of such a burst is lost": {"a1 b1 b5? b4,b5=b5 b4,b5=b5", "a1 read replaced b1 read missed b4 b5 read"},
		"such a burst is interrupted":     {"a1 b1 ! b4,b5=b5 b4,b5=b5", "a1 read replaced b1 read missed b4 b5"},
		"a burst in a renewed log":        {"a5 A6 A9=A9 A7 A8 A9", "a5 read replaced A6 A7 A8 A9"},
		"a renewed log":                   {"a5 A5? A6 =A6", "a5 read replaced A6"},
		"a gap before a renewal":          {"a5 A6? =A6 A7", "a5 read missed A7"},
		"a gap after a renewal":           {"a5 A5? A7 =A7 A6,A7=A7", "a5 read replaced read A6 A7"},
		"another log at the same offset":  {"a5 b5? =b5", "a5 read missed"},
		"a log that became shorter":       {"a5 ! =a3", "a5 read missed"},
		"a disproved epoch":               {"a1 b7? =a1 a2", "a1 read a2"},
		"a disproved offset":              {"a1 a7? =a1 a2", "a1 read a2"},
		"a message of another log":        {"a1 b7 =a1 a2", "a1 read stray:b7 a2"},
		"a message beyond the log":        {"a1 a7 =a1 a8", "a1 read missed a7 a8"},
	} {
		var got trace
		f := New(channel.Position{}, &got)
		for step := range strings.FieldsSeq(c.script) {
			switch messages, head, isPage := strings.Cut(step, "="); {
			case isPage:
				var page []Entry[string]
				for m := range strings.FieldsSeq(strings.ReplaceAll(messages, ",", " ")) {
					page = append(page, entry(m))
				}
				f.EndRead(page, entry(head).At)
			case step == "!":
				f.Interrupt()
			default:
				f.Add(entry(step))
			}
			if _, ok := f.BeginRead(); ok {
				got = append(got, "read")
			}
		}
		if text := strings.Join(got, " "); text != c.want {
			t.Errorf("%s: got %q, want %q", name, text, c.want)
		}
	}
}

func TestLargeMessagesInAnyOrderArriveOnceWithBoundedMemory(t *testing.T) {
	const size, total = 400 << 10, 30
	var log []Entry[string]
	var want trace
	for i := range total {
		e := entry(fmt.Sprint("a", i+1))
		e.Bytes = size
		log, want = append(log, e), append(want, e.Message)
	}
	rapid.Check(t, func(t *rapid.T) {
		var got trace
		f := New(entry("a0").At, &got)
		f.Interrupt()
		for after, ok := f.BeginRead(); ok; after, ok = f.BeginRead() {
			for _, e := range rapid.SliceOf(rapid.SampledFrom(log)).Draw(t, "live") {
				f.Add(e)
			}
			bytes := 0
			for _, e := range f.waiting {
				bytes += e.Bytes
			}
			if bytes > maxWaiting+size {
				t.Fatalf("%d bytes wait", bytes)
			}
			f.EndRead(log[after.Offset:min(after.Offset+3, total)], log[total-1].At)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatal(got)
		}
	})
}

func TestRecovered(t *testing.T) {
	for text, want := range map[string]bool{ // since, first, head
		"- - a5": true, "a5 - a5": true, "a3 a4 a5": true, "a3 a1 a5": true, "a0 a1 a1": true,
		"a3 a5 a5": false, "a3 - a5": false, "a6 a1 a5": false, "b3 a1 a5": false, "b5 - a5": false, "a3 b4 a5": false,
	} {
		var at [3]channel.Position
		for i, word := range strings.Fields(text) {
			if word != "-" {
				at[i] = entry(word).At
			}
		}
		if got := Recovered(at[0], at[1], at[2]); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}
