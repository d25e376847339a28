package redisstore

import (
	"strconv"
	"testing"

	"github.com/skein-mesh/skein/internal/testkit"
)

// moveAndReturn lets one of many topics move away and return, without a call for it in between.
func moveAndReturn(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	s := &Store{}
	for i := range size {
		entry, _ := s.heads.entryFor(strconv.Itoa(i))
		s.heads.set(entry, knownHead{head: "known"}, nil)
	}

	m.Start()
	for _, moved := range []string{"1", ""} {
		m.Step(func() {
			s.Forget(func(topic string) bool {
				m.Count(1)
				return topic == moved
			})
		})
	}

	for topic, want := range map[string]string{"0": "known", "1": ""} {
		if _, got := s.heads.entryFor(topic); got.head != want {
			tb.Errorf("topic %s has the head %q, want %q", topic, got.head, want)
		}
	}
}

func TestForgetDoesNotGrowWithTheTopics(t *testing.T) { testkit.CheckSteps(t, 2000, moveAndReturn) }

func BenchmarkSteps(b *testing.B) { testkit.BenchmarkSteps(b, 1_000_000, moveAndReturn) }
