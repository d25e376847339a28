package exchange_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/internal/testkit"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestPageOfTopicsCostsTheSameAmongMore(t *testing.T) {
	costAmong := func(count int) uint64 {
		b := newBench(t)
		var topics []string
		for i := range count {
			topics = append(topics, fmt.Sprint("user:", i))
		}
		e, _ := b.attach("a")
		b.announce(e, topics...)

		return testkit.Allocated(func() {
			if page, more := b.Topics("user:", "", 10); len(page) != 10 || !more {
				t.Fatalf("got %q, and more: %t", page, more)
			}
		})
	}

	few, many := costAmong(900), costAmong(9000)
	t.Logf("a page allocates %d bytes among 900 topics, and %d among 9,000", few, many)
	if many > 2*few {
		t.Error("the cost grows with the topics")
	}
}

func TestTopicsFollowChangesAfterTheFirstPage(t *testing.T) {
	b := newBench(t)
	e, _ := b.attach("a")
	b.announce(e, "b", "c")
	before, _ := b.Topics("", "", 10)

	e.Interest(&meshv1.Interest{View: b.View().GetHash(), Add: []string{"a"}, Remove: []string{"b"}})
	after, _ := b.Topics("", "", 10)
	if !slices.Equal(before, []string{"b", "c"}) || !slices.Equal(after, []string{"a", "c"}) {
		t.Errorf("the topics are %q, and then %q", before, after)
	}
}
