//go:build bench && linux

package bench

import (
	"testing"
	"time"
)

// comparison measures one row on all servers. They take turns, so that a slow phase of the machine affects all.
type comparison interface {
	compare(t *testing.T) []column
}

// load starts a server and measures it once. It returns nil if it does not apply to the server.
type load func(*testing.T, contender) []figure

// steady starts a server for a load that can pause and continue. It returns nil if it does not apply to the server.
type steady func(*testing.T, contender) slice

// slice runs a load for about the given time, and measures it.
type slice func(time.Duration) []figure

func (measure load) compare(t *testing.T) []column {
	list := contenders(t)
	columns := columnsOf(list)
	for range *runs {
		for i, c := range list {
			t.Run(c.name, func(t *testing.T) {
				if figures := measure(t, c); figures != nil {
					columns[i].runs = append(columns[i].runs, figures)
				}
			})
		}
	}
	return columns
}

func (start steady) compare(t *testing.T) []column {
	columns := columnsOf(contenders(t))
	for range *runs {
		t.Run("slices", func(t *testing.T) { start.alternate(t, columns) })
	}
	return columns
}

// alternate starts all servers, and adds their slices to the columns.
func (start steady) alternate(t *testing.T, columns []column) {
	length := min(*sliceTime, *duration)
	if length <= 0 {
		t.Fatal("-slice and -duration must be positive")
	}
	var turns []func()
	for i, c := range contenders(t) {
		if run := start(t, c); run != nil {
			run(min(length, time.Second)) // opens connections and histories, and grows the heap
			turns = append(turns, func() { columns[i].runs = append(columns[i].runs, run(length)) })
		}
	}
	// The order stays the same, because a server with two slices in a row would be warmer in the second.
	for range *duration / length {
		for _, turn := range turns {
			turn()
		}
	}
}

// once measures only the first slice, for a load that a server cannot repeat.
func (start steady) once() load {
	return func(t *testing.T, c contender) []figure {
		if run := start(t, c); run != nil {
			return run(*duration)
		}
		return nil
	}
}
