package exchange_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
)

func TestClearHistoryFailsWhileAnEdgeOfTheTopicIsBehind(t *testing.T) {
	for name, c := range map[string]struct {
		before, during string
		fails          bool
	}{
		"responds":                {before: "join", during: "confirm"},
		"paused":                  {before: "join", fails: true},
		"paused before it synced": {fails: true},
		"paused, in other topics": {before: "elsewhere"},
		"paused for long":         {before: "join silent lost wait", fails: true},
		"given up":                {before: "join silent lost wait wait"},
		"reconnecting":            {before: "join lost", fails: true},
		"crashed":                 {before: "join lost wait"},
		"stopped":                 {before: "join stop lost"},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			b := &bench{t: t, now: time.Unix(1e9, 0)}
			b.Exchange = exchange.New(exchange.Options{ID: "self", Now: func() time.Time { return b.now }, History: all})
			b.SetMembers([]*meshv1.Member{member("self", ready)})
			b.after(time.Second)
			e, stream := b.attach("edge-1")

			steps := map[string]func(){
				"join":      func() { b.announce(e, "room:1") },
				"elsewhere": func() { b.announce(e, "room:2") },
				"confirm":   func() { e.Fenced(stream.fences[len(stream.fences)-1]) },
				"stop":      func() { e.Interest(&meshv1.Interest{View: b.View().GetHash(), Stopping: true}) },
				"silent":    func() { e.StreamSilent() },
				"lost":      func() { e.StreamLost() },
				"wait":      func() { b.after(20 * time.Second) },
			}
			for step := range strings.FieldsSeq(c.before) {
				steps[step]()
			}

			result := make(chan error)
			go func() {
				_, err := b.Histories.Clear(t.Context(), "room:1")
				result <- err
			}()
			synctest.Wait()
			for step := range strings.FieldsSeq(c.during) {
				steps[step]()
			}
			b.after(2 * time.Second)

			err := <-result
			if (err != nil) != c.fails || c.fails && !strings.Contains(err.Error(), "edge-1") {
				t.Errorf("%s: got %v, want an error that names the edge: %t", name, err, c.fails)
			}
		})
	}
}
