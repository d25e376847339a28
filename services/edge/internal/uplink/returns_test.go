package uplink

import (
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
)

func TestOwnRefetchAfterAnAbsence(t *testing.T) {
	for events, want := range map[string]bool{
		"join absent meet":              true,
		"join absent back":              true,
		"join meet end absent meet gap": true,
		"join absent absent":            false,
		"join meet":                     false,
		"absent back meet join":         false,
		"join absent meet-successor":    false,
		"join absent back-at-joining":   false,
		"join meet end meet gap":        false,
		"join meet end absent back":     false,
		"join meet end absent meet":     false,

		"join meet end absent back wait":      true,
		"join meet end absent back meet wait": false,
		"join meet end absent meet back wait": false,
	} {
		t.Run(events, func(t *testing.T) {
			b, absent := newBench(t), []ring.Member{{ID: "b", Incarnation: 1}}
			survivor := b.attach("a", viewOf("a"))
			var s *stream

			steps := map[string]func(){
				"join":            func() { b.core.interests.subscribe("topic"); survivor.deliverFor(time.Second, true) },
				"absent":          func() { b.core.gaps.handleAbsent(survivor.stream, absent, absent, &b.fx) },
				"back":            func() { b.core.gaps.handleAbsent(survivor.stream, absent, nil, &b.fx) },
				"back-at-joining": func() { b.core.gaps.handleAbsent(b.attach("c", viewOf("a")).stream, absent, nil, &b.fx) },
				"meet":            func() { s = b.attach("b", viewOf("a")) },
				"meet-successor":  func() { b.greet("b", 2).report(viewOf("a")) },
				"end":             func() { s.end() },
				"wait":            func() { b.pass(continueTime) },
				"gap":             func() { b.core.gaps.reportMissed(s.stream, &b.fx) },
			}
			for event := range strings.FieldsSeq(events) {
				steps[event]()
				b.apply()
			}

			if b.doubted != want {
				t.Errorf("the clients refetch: %t, want %t", b.doubted, want)
			}
		})
	}
}
