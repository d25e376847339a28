package stepwise_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/ring"
)

func TestGroupsTakeTurnsAlthoughAllAreAddedAgain(t *testing.T) {
	var groups stepwise.Groups
	visits := map[int]int{}
	for range ring.Groups / 2 {
		groups.AddAll()
		budget := stepwise.Budget(2)
		groups.Visit(&budget, func(group int) {
			visits[group]++
			budget.Spend(1)
		})
	}

	if len(visits) != ring.Groups || !groups.Pending() {
		t.Errorf("%d groups were visited, want %d", len(visits), ring.Groups)
	}
}

func TestTaskContinuesThroughAMapThatChanges(t *testing.T) {
	const size = 1000
	m, visits := map[int]bool{}, map[int]int{}
	for i := range size {
		m[i] = true
	}

	var tasks stepwise.Tasks
	tasks.Add(stepwise.Each(m, func(key int, _ bool) bool {
		visits[key]++
		return visits[key] == 2
	}))
	for added := size; tasks.Pending(); added++ {
		before := len(visits)
		budget := stepwise.Budget(5)
		tasks.Run(&budget)
		if len(visits)-before > 3 {
			t.Fatalf("a step has visited %d entries", len(visits)-before)
		}
		m[added] = true
	}

	maps.DeleteFunc(visits, func(key, n int) bool { return key >= size || n != 2 })
	if len(visits) != size {
		t.Errorf("%d entries were visited until they were done, want %d", len(visits), size)
	}
}

func TestCursorReturnsTheLaterChangesOnce(t *testing.T) {
	var journal stepwise.Journal[string]
	journal.Add("before")
	cursor := journal.End()
	journal.Add("a")
	journal.Add("b")

	var got []string
	for change, ok := cursor.Next(); ok; change, ok = cursor.Next() {
		got = append(got, change)
	}
	if !slices.Equal(got, []string{"a", "b"}) || cursor != journal.End() {
		t.Errorf("got %q, want a and b", got)
	}
}
