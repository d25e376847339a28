//go:build bench && linux

package bench

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

var longPause = flag.Duration("pause", 2*time.Minute, "the longest pause in the rows trips-*")

// absent is the figure of an operation that a product does not have.
var absent = math.NaN()

// distance is a table of round trips, with one distant link. W is the world in which its operations run: the servers
// and the clients of one product.
type distance[W any] struct {
	title    string
	variants []string // each cell has a figure for each of them
	// start returns false if the product does not have the variant.
	start      func(t *testing.T, c contender, variant string) (W, bool)
	operations []operation[W]
}

// operation is a line of a table.
type operation[W any] struct {
	name   string
	limits []float64 // the fewest round trips that the protocol allows, for each variant or for all
	// The operations of a lane run in their order, in a world of their own. Lanes run side by side.
	lane    int
	measure func(W) float64
}

func limits(each ...float64) []float64 { return each }

// tripTable is a [distance] with any kind of world.
type tripTable interface {
	// plan returns the lanes, which fill the table.
	plan(contenders []contender) ([]lane, *tripResults)
}

// lane starts its world, calls ready, and then measures.
type lane struct {
	name string
	run  func(t *testing.T, ready func())
}

// tripRow is a table that -rows can select.
type tripRow struct {
	name  string
	trips tripTable
}

func tripRows() []tripRow {
	return []tripRow{
		{"trips-handler", handlerTrips()},
		{"trips-fleet", fleetTrips()},
		{"trips-backend", backendTrips()},
		{"trips-page", pageTrips()},
	}
}

func (d distance[W]) plan(contenders []contender) (lanes []lane, results *tripResults) {
	results = &tripResults{title: d.title, variants: d.variants, contenders: contenders}
	byLane := map[int][]int{} // indexes of operations
	for i, o := range d.operations {
		results.add(o.name, o.limits)
		byLane[o.lane] = append(byLane[o.lane], i)
	}

	for number, indexes := range byLane {
		for column, c := range contenders {
			for v, variant := range d.variants {
				run := func(t *testing.T, ready func()) {
					world, applies := d.start(t, c, variant)
					if !applies {
						return
					}

					ready()
					for _, i := range indexes {
						results.lines[i].figures[column][v] = d.operations[i].measure(world)
					}
				}
				name := fmt.Sprint(c.name, " ", strings.ReplaceAll(variant, "/", ""), " ", number) // -run splits at /
				lanes = append(lanes, lane{name, run})
			}
		}
	}
	return lanes, results
}

// measureTrips runs the rows side by side, because they mostly wait, and prints their tables.
func measureTrips(t *testing.T, rows []tripRow) {
	if *roundTrip <= 0 {
		t.Fatal("-rtt must be positive")
	}
	products := slices.DeleteFunc(contenders(t), func(c contender) bool { return c.folder == "" && c != centrifugo })

	var lanes []lane
	var tables []*tripResults
	for _, r := range rows {
		own, results := r.trips.plan(products)
		for _, l := range own {
			lanes = append(lanes, lane{r.name + " " + l.name, l.run})
		}
		tables = append(tables, results)
	}

	runLanes(t, lanes)
	printTrips(tables)
}

// runLanes starts all worlds before it measures in any, because a start keeps the machine busy. If one does not
// start, it measures nothing.
func runLanes(t *testing.T, lanes []lane) {
	const stagger = 130 * time.Millisecond // so that few lanes act at the same moment
	starting := make(chan struct{}, 6)
	var started, ended sync.WaitGroup
	var released atomic.Int64
	var failed atomic.Bool

	started.Add(len(lanes))
	for _, l := range lanes {
		ended.Go(func() {
			starting <- struct{}{}
			finishStart := sync.OnceFunc(func() {
				<-starting
				started.Done()
			})
			defer finishStart()
			if failed.Load() {
				return
			}

			passed := t.Run(l.name, func(t *testing.T) {
				l.run(t, func() {
					finishStart()
					started.Wait()
					if failed.Load() {
						t.SkipNow()
					}
					idle(t, 3*time.Second+time.Duration(released.Add(1))*stagger)
				})
			})
			if !passed {
				failed.Store(true)
			}
		})
	}
	ended.Wait()
}

// idle lets time pass. -shrink shortens it.
func idle(t *testing.T, d time.Duration) {
	wait.Sleep(t.Context(), d/time.Duration(max(1, *shrink)))
}

// tripsOf returns the time of an action, in round trips.
func tripsOf(action func()) float64 { return seconds(action) / roundTrip.Seconds() }

// samples measures several times, each after a pause, and returns the figures in their order.
func samples(t *testing.T, count int, pause time.Duration, measure func() float64) (figures []float64) {
	for range count {
		idle(t, pause)
		figures = append(figures, measure())
	}
	return figures
}

// usually returns the median of an operation that follows others of its kind.
func usually(t *testing.T, measure func() float64) float64 {
	return after(t, 50*time.Millisecond, measure)
}

// after returns the median of an operation after a pause. The longer the pause, the fewer samples fit into a run.
func after(t *testing.T, pause time.Duration, measure func() float64) float64 {
	count := 1
	switch {
	case pause < time.Second:
		count = 7
	case pause < 10*time.Second:
		count = 3
	}
	return quantile(samples(t, count, pause, measure), 0.5)
}

// slowest returns the second slowest figure of steady traffic. The slowest one often shows only the machine.
func slowest(t *testing.T, measure func() float64) float64 {
	figures := samples(t, 80, 300*time.Millisecond, measure)
	slices.Sort(figures)
	return figures[len(figures)-2]
}

// longPauseText returns -pause as the tables name it.
func longPauseText() string { return fmt.Sprintf("%g min", longPause.Minutes()) }

// largePayload is four times the initial window of HTTP/2.
var largePayload = payloadWith(256 << 10)

func payloadWith(bytes int) string { return `{"text":"` + strings.Repeat("x", bytes) + `"}` }
